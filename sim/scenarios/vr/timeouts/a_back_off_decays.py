"""Without further pauses the group returns to its configured timeout (N-14)."""

from __future__ import annotations

from sim.harness.pause import DECAY_MS, PauseHarness


def play(play: PauseHarness) -> None:
    leader = play.back_off()
    play.pass_time(3 * DECAY_MS)
    play.expect(not play.survives(leader, 100), "the back-off lasts for ever")
