"""A backup that restarts during a back-off has forgotten it, and may help elect early (N-15)."""

from __future__ import annotations

from fusee.vr.reads import quorum_ns
from sim.harness.pause import PauseHarness


def play(play: PauseHarness) -> None:
    leader = play.back_off()
    old = play.members[leader]
    play.isolate(leader)
    for slot in play.others(leader):
        play.crash(slot)
        play.start(slot)
    play.lead(other_than=leader)

    play.expect(old.state.is_normal and not old.state.is_abdicated, "it has not backed off")
    until_ns = quorum_ns(old.state) + old.state.quorum_ns
    play.expect(until_ns <= old.now_ns, "a primary may act beside its successor")
