"""`fusee cluster upgrade` shows the levels, and finalizes only when every member can follow."""

from __future__ import annotations

import json

import pytest

from fusee.admin.messages import OwnerInfo, encode_message
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.wire.admin_messages import (
    InterruptedStep,
    RaiseLevel,
    Replaced,
    RequestRefusal,
    RunsAnswer,
)
from tests.support.fakes.fake_replicas import staged


def run(fusee, group, *command):
    return fusee("cluster", *command, "--seed", group.addresses[0])


def answer_raises(group, answer):
    """Let `answer` reply to `RaiseLevel`. The primary's engine says that it has no workers."""
    info = RunsAnswer(encode_message(OwnerInfo(1, "0", [], 0, 0)))
    group.on_question = lambda slot, asked: (
        answer(slot, asked) if isinstance(asked, RaiseLevel) else info
    )


def raises_asked(group):
    return [question for _, question in group.asked if isinstance(question, RaiseLevel)]


def test_the_levels_are_shown_with_what_is_left_to_do(fusee):
    with staged(readable_level=NEWEST_LEVEL) as group:
        ready = run(fusee, group, "upgrade")
        status = run(fusee, group, "status")
        group.change([1], readable_level=8)
        group.kill(2)
        mixed = run(fusee, group, "upgrade")
        document = json.loads(run(fusee, group, "upgrade", "-o", "json").stdout)

    assert ready.stdout.startswith("orders is at format level 8\n")
    assert ready.stdout.endswith("Commit it: fusee cluster upgrade --finalize\n")
    assert "format    level 8, upgrade not finalized" in status.stdout
    assert "r1 reads only format level 8: upgrade Fusee on it\nr2 does not answer" in mixed.stdout
    assert [one["readable_level"] for one in document["replicas"]] == [NEWEST_LEVEL, 8, None]
    assert (document["format_level"], document["can_finalize"]) == (8, False)
    assert raises_asked(group) == []


@pytest.mark.parametrize(
    ("older", "dead", "text"),
    [
        ([1], [], "r1 reads only format level 8"),
        ([], [2], "r2 does not answer"),
        ([0, 1, 2], [], f"no replica reads format level {NEWEST_LEVEL}"),
    ],
)
def test_finalizing_is_refused_while_a_member_is_older_or_unreachable(fusee, older, dead, text):
    with staged(readable_level=NEWEST_LEVEL) as group:
        group.change(older, readable_level=8)
        group.kill(*dead)
        result = run(fusee, group, "upgrade", "--finalize")

    assert result.exit_code == 5
    assert text in result.stderr
    assert "The group stays at format level 8" in result.stderr
    assert raises_asked(group) == []


def test_finalizing_asks_the_next_primary_and_is_done_once_the_level_shows(fusee):
    with staged(readable_level=NEWEST_LEVEL) as group:

        def answer(slot, question):
            if len(raises_asked(group)) == 1:
                return RequestRefusal("not_leading", "look again")
            group.change(range(3), epoch=2, format_level=question.format_level)
            return Replaced(2)

        answer_raises(group, answer)
        result = run(fusee, group, "upgrade", "--finalize")
        group.kill(2)
        again = run(fusee, group, "upgrade", "--finalize")

    assert (result.exit_code, again.exit_code) == (0, 0)
    assert result.stdout.startswith(f"orders is at format level {NEWEST_LEVEL}\n")
    assert result.stdout.endswith(f"Finalized: the format level went from 8 to {NEWEST_LEVEL}.\n")
    assert "Finalized" not in again.stdout
    assert len(raises_asked(group)) == 2


def test_finalizing_reports_the_steps_that_each_attempt_has_interrupted(fusee):
    first, second = InterruptedStep("a/1", "export"), InterruptedStep("b/1", "charge")
    with staged(readable_level=NEWEST_LEVEL) as group:

        def answer(slot, question):
            if len(raises_asked(group)) == 1:
                return RequestRefusal("not_leading", "look again", (first,))
            group.change(range(3), epoch=2, format_level=question.format_level)
            return Replaced(2, (second,))

        answer_raises(group, answer)
        result = run(fusee, group, "upgrade", "--finalize", "--grace", "7", "-o", "json")

    assert [one.grace_ms for one in raises_asked(group)] == [7_000, 7_000]
    assert json.loads(result.stdout)["cut_off"] == [
        {"run": "a/1", "step": "export"},
        {"run": "b/1", "step": "charge"},
    ]
    assert "step 'export' of run a/1 was interrupted and will run again" in result.stderr


@pytest.mark.parametrize(
    ("reason", "exit_code", "text"),
    [("level_not_read", 5, "refused: because"), ("not_near", 6, "Do not roll a replica back")],
)
def test_a_refusal_of_the_primary_is_told_from_an_unknown_outcome(fusee, reason, exit_code, text):
    with staged(readable_level=NEWEST_LEVEL) as group:
        answer_raises(group, lambda slot, question: RequestRefusal(reason, "because"))
        result = run(fusee, group, "upgrade", "--finalize", "--timeout", "0.2")

    assert (result.exit_code, text in result.stderr) == (exit_code, True)


def test_nothing_is_asked_of_a_group_without_a_primary(fusee):
    with staged(readable_level=NEWEST_LEVEL, is_leading=False, status="view_change") as group:
        result = run(fusee, group, "upgrade", "--finalize", "--timeout", "0.2")

    assert (result.exit_code, raises_asked(group)) == (4, [])


def test_status_says_when_back_off_lengthens_the_silence_timeout(fusee):
    with staged(silence_ms=1000) as group:
        usual = run(fusee, group, "status")
        group.change([1], silence_ms=8000, backoff_ms=8000)
        longer = run(fusee, group, "status")

    assert "waits   1.0 s for a silent primary\n" in usual.stdout
    assert "waits   8.0 s for a silent primary (back-off after a pause)\n" in longer.stdout
