"""The node's alarm rings once, at the earliest time that it was set to."""

from __future__ import annotations

import asyncio

from fusee.node.alarm import SLACK_NS, Alarm
from tests.support.virtual_time import VirtualClock, VirtualTimeLoop

MS = 1_000_000


def rings_of(*dues_ms: int, blocked_ms: int = 0) -> list[tuple[int, int]]:
    """Set an alarm to these times in turn; return when it rang and how late, in milliseconds."""
    clock, rings = VirtualClock(), []

    def ring(late_ns: int) -> None:
        rings.append((round((clock.now_ns - SLACK_NS) / MS), round(late_ns / MS)))

    async def main() -> None:
        alarm = Alarm(asyncio.get_running_loop(), clock, ring)
        for due_ms in dues_ms:
            alarm.set(due_ms * MS)
        clock.now_ns += blocked_ms * MS
        await asyncio.sleep(1)

    with asyncio.Runner(loop_factory=lambda: VirtualTimeLoop(clock)) as runner:
        runner.run(main())
    return rings


def test_the_earliest_time_counts_and_the_others_are_forgotten():
    assert rings_of(100, 5, 50) == [(5, 0)]


def test_a_time_in_the_past_is_not_taken_for_lag():
    assert rings_of(-500) == [(0, 0)]


def test_a_loop_that_was_blocked_is_told_how_late_it_is():
    assert rings_of(9, blocked_ms=300) == [(299, 290)]
