"""A primary that was cut off has not paused, so the group waits no longer afterwards (N-14)."""

from __future__ import annotations

from sim.harness.pause import PAUSE_MS, PauseHarness


def play(play: PauseHarness) -> None:
    first = play.lead()
    play.isolate(first)
    play.pass_time(PAUSE_MS)
    play.mend()
    play.pass_time(50)
    second = play.lead(other_than=first)
    play.expect(not play.survives(second, 75), "a partition has lengthened the timeout")
