"""One long pause only doubles the timeout, so the next hung primary is replaced soon (N-14)."""

from __future__ import annotations

from sim.harness.pause import LIMIT_MS, PauseHarness


def play(play: PauseHarness) -> None:
    play.expect(not play.survives(play.lead(), LIMIT_MS), "a silent primary is not deposed")
    hung = play.lead()

    play.stop(hung)
    play.pass_time(150)

    states = [play.members[slot].state for slot in play.others(hung)]
    has_successor = any(state.is_primary and state.is_normal for state in states)
    play.expect(has_successor, "one pause has made the next failover slow")
