"""Each checker of durable facts reports a violation of its rule, and nothing just short of one.

Several checkers detect most bugs in a seed, so a campaign would not notice one broken checker.
"""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from fusee.engine.reports.describe import RunListRow, RunStatus
from fusee.record.kinds import (
    AnyRecord,
    AttemptFailed,
    Closed,
    Completed,
    Continues,
    Described,
    OpKind,
    Outcome,
    Scheduled,
    SignalReceived,
    Started,
    Status,
)
from sim.checkers.chains import broken_chains
from sim.checkers.facts import Facts
from sim.checkers.history import StateAtCall
from sim.checkers.list_results import mislisted
from sim.checkers.messages import torn_messages
from sim.checkers.orderly_close import unrecorded
from sim.checkers.timers import early_timers

CALLED = Scheduled(1, OpKind.STEP, "charge", 0)
RETURNED = Completed(1, Outcome.VALUE, 0)
UNSEEN = Completed(1, Outcome.VALUE, 2, delivered=False)
ENDED = Closed(Status.COMPLETED, 0, b"")


def runs(*journals: list[AnyRecord]) -> Facts:
    """The runs order/1, order/2 and so on, each with these records behind its start."""
    facts = Facts()
    for ordinal, journal in enumerate(journals, 1):
        facts.newest["order"] = ordinal
        for record in (Started("checkout", "1", b"", b"", 0), *journal):
            facts.batches.append([(f"order/{ordinal}", record)])
            facts.learn(f"order/{ordinal}", record)
    return facts


def signal(number: int, signal_id: str) -> SignalReceived:
    return SignalReceived(number, "review", signal_id, b"", 0)


def row(status: RunStatus, ordinal: int = 1, **attributes: int) -> RunListRow:
    started_at = datetime.fromtimestamp(0, UTC)
    return RunListRow(
        "order", ordinal, "checkout", "1", status, None, started_at, None, {**attributes}
    )


@pytest.mark.parametrize(
    ("journal", "said"),
    [
        ([CALLED, RETURNED, RETURNED], "then Completed"),
        ([ENDED, CALLED], "after its end"),
        ([CALLED, AttemptFailed(1, 2, 0, b"", 0, 0)], "attempt 2 is out of order"),
        ([Scheduled(1, OpKind.STEP, "charge", 1), RETURNED], "time goes back by 1 us"),
        ([CALLED, UNSEEN, Scheduled(2, OpKind.STEP, "ship", 1)], "time goes back by 1 us"),
        ([CALLED, UNSEEN, Scheduled(2, OpKind.STEP, "ship", 0), ENDED], "time goes back by 2 us"),
        ([signal(1, "a"), signal(2, "a")], "recorded b'', then b''"),
        ([Completed(1, Outcome.SIGNAL, 0, number=1)], "not among the unread signals"),
        ([signal(1, "a"), signal(2, "b"), Completed(1, Outcome.SIGNAL, 0, number=2)], "before 1"),
    ],
)
def test_a_journal_may_not_contradict_itself(journal: list[AnyRecord], said: str) -> None:
    assert not runs(journal[:-1]).contradictions
    [found] = runs(journal).contradictions
    assert said in found


@pytest.mark.parametrize(
    ("kind", "outcome"), [(OpKind.SLEEP, Outcome.VALUE), (OpKind.WAIT, Outcome.TIMED_OUT)]
)
def test_no_timer_ends_a_microsecond_early(kind: OpKind, outcome: Outcome) -> None:
    armed = Scheduled(1, kind, "", 0, due_us=10)

    assert not any(early_timers(runs([armed, Completed(1, outcome, 10)])))
    assert not any(early_timers(runs([armed, Completed(1, Outcome.FAILURE, 9)])))
    assert any(early_timers(runs([armed, Completed(1, outcome, 9)])))
    assert any(early_timers(runs([Completed(1, outcome, 10)])))


@pytest.mark.parametrize("is_sent", [False, True])
@pytest.mark.parametrize("is_received", [False, True])
def test_a_message_is_in_both_journals_or_in_none(is_sent: bool, is_received: bool) -> None:
    sender = [Scheduled(1, OpKind.MESSAGE, "review", 0), RETURNED] if is_sent else []
    receiver = [signal(1, "order/1/1")] if is_received else []

    assert any(torn_messages(runs(sender, receiver))) == (is_sent != is_received)


def test_a_run_that_continues_has_a_next_one_with_its_unread_signals() -> None:
    first = [signal(1, "a"), Closed(Status.CONTINUED, 0, b"")]

    assert not any(broken_chains(runs(first, [Continues(0, 1, 1), signal(1, "a"), CALLED])))
    assert any(broken_chains(runs(first, [Continues(0, 1, 0), CALLED])))
    assert any(broken_chains(runs(first)))


def test_an_orderly_close_records_the_very_attempt_that_ended() -> None:
    failed_once = runs([CALLED, AttemptFailed(1, 1, 0, b"", 0, 0)])

    assert not any(unrecorded(runs([CALLED, RETURNED]), [("order/1/1", 1)]))
    assert not any(unrecorded(failed_once, [("order/1/1", 1)]))
    assert any(unrecorded(failed_once, [("order/1/1", 2)]))


@pytest.mark.parametrize(
    ("answer", "while_true", "later"),
    [
        ("RunNotFound", runs(), runs([])),
        ("started", runs([]), runs([ENDED])),
        ("AlreadyRunning", runs([]), runs([ENDED])),
        ("AlreadyFinished", runs([ENDED]), runs([ENDED], [])),
    ],
)
def test_no_answer_is_older_than_its_question(answer: str, while_true: Facts, later: Facts) -> None:
    assert not StateAtCall(while_true, "order").stale(answer, 1)
    assert StateAtCall(later, "order").stale(answer, 1)


@pytest.mark.parametrize(
    ("rows", "said"),
    [
        ([], "is not listed"),
        ([row(RunStatus.RUNNING, Total=3)], "listed as running"),
        ([row(RunStatus.COMPLETED)], "is listed with {}"),
        ([row(RunStatus.COMPLETED, Total=3), row(RunStatus.RUNNING, 2)], "start is not durable"),
    ],
)
def test_a_list_is_neither_behind_its_question_nor_ahead_of_the_disk(
    rows: list[RunListRow], said: str
) -> None:
    facts = runs([Described(1, 0, {"Total": 3}), ENDED])
    past = StateAtCall(facts, "order")

    assert not any(mislisted(facts, past, "order", [row(RunStatus.COMPLETED, Total=3)]))
    assert any(said in found for found in mislisted(facts, past, "order", rows))
