"""Check that no timer fires before it is due."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.record.kinds import OpKind, Outcome

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.checkers.facts import Facts


def early_timers(facts: Facts) -> Iterator[str]:
    """Yield a message for each sleep or timeout that ended early.

    `Facts` checks that no operation, including a timer, completes twice.
    """
    for key, completed in facts.completed.items():
        scheduled = facts.scheduled.get(key)
        if scheduled is None:
            yield f"{key} has an outcome and was never scheduled"
            continue
        ends_by_time = scheduled.op == OpKind.SLEEP or completed.outcome == Outcome.TIMED_OUT
        is_over = completed.outcome != Outcome.FAILURE  # A cancelled sleep may end at any time.
        if ends_by_time and is_over and scheduled.due_us > completed.at_us:
            early_us = scheduled.due_us - completed.at_us
            yield f"timer {key} ended {early_us} us before it was due"
