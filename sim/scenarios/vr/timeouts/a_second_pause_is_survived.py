"""A primary that paused and came back makes the group wait out the next such pause (N-14)."""

from __future__ import annotations

from sim.harness.pause import PAUSE_MS, PauseHarness


def play(play: PauseHarness) -> None:
    leader = play.back_off()
    # Together these last several times as long as the back-off takes to decay.
    for _ in range(10):
        play.expect(play.survives(leader, PAUSE_MS), "the same pause deposes the next primary")
        play.pass_time(500)
