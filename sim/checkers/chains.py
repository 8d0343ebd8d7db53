"""Check continue-as-new: a chain of runs looks like one run, and passes on its unread signals."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.record.kinds import Status

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.record.kinds import Closed
    from sim.checkers.facts import Facts

_CALLS_LOOKED_AT = 6


def first_of(facts: Facts, run: str) -> str:
    """Return the first run of this run's chain."""
    continues = facts.continues.get(run)
    return run if continues is None else f"{run.rpartition('/')[0]}/{continues.first}"


def chain_of(facts: Facts, run: str) -> Iterator[str]:
    """Yield all runs of this run's chain, oldest first."""
    run = first_of(facts, run)
    yield run
    while _goes_on(facts, run):
        run = _next(run)
        yield run


def end_of(facts: Facts, run: str) -> Closed | None:
    """Return how the last run of this run's chain ended, or None if it is still open."""
    while _goes_on(facts, run):
        run = _next(run)
    return facts.closed.get(run)


def signal_of(facts: Facts, run: str, signal_id: str) -> bytes | None:
    """Return the payload of a signal that any run of the chain has received."""
    for one in chain_of(facts, run):
        if (one, signal_id) in facts.signals:
            return facts.signals[one, signal_id]
    return None


def broken_chains(facts: Facts) -> Iterator[str]:
    """Yield a message for each missing successor, and each run that lacks an inherited signal."""
    for run in facts.closed:
        if _goes_on(facts, run) and _next(run) not in facts.started:
            yield f"{run} continues, and there is no next run"
    for run, continues in facts.continues.items():
        if run in facts.resets:
            continue  # It has its signals from the copy of a journal.
        calls = (f"{run}/{position}" for position in range(1, _CALLS_LOOKED_AT))
        if not any(key in facts.scheduled for key in calls):
            continue  # Its code may not have started, so inherited signals may still be pending.
        workflow_id, _, ordinal = run.rpartition("/")
        unread = facts.unread(f"{workflow_id}/{int(ordinal) - 1}", continues.unseen)
        left = [signal.signal_id for signal in unread]
        last = continues.shared.last if continues.shared else continues.unread
        has = [one.signal_id for n, one in sorted(facts.received[run].items()) if n <= last]
        if has != left:
            yield f"{run} began with the signals {has}, and the run before had left {left}"


def _goes_on(facts: Facts, run: str) -> bool:
    closed = facts.closed.get(run)
    return closed is not None and closed.status == Status.CONTINUED


def _next(run: str) -> str:
    workflow_id, _, ordinal = run.rpartition("/")
    return f"{workflow_id}/{int(ordinal) + 1}"
