"""The back-off does not decay while a primary is silent, and ends at its limit (N-14)."""

from __future__ import annotations

from sim.harness.pause import LIMIT_MS, PauseHarness


def play(play: PauseHarness) -> None:
    leader = play.back_off(LIMIT_MS - 50)
    play.expect(play.survives(leader, LIMIT_MS - 50), "a pause below the limit deposes a primary")
    play.expect(not play.survives(leader, LIMIT_MS + 200), "the group waits beyond its limit")
