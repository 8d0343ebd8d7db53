"""A member that knows a damaged batch's hash, but lacks its body, does not deny it (V-13)."""

from __future__ import annotations

from fusee.vr.messages import Batches
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, third = (leader + 1) % 3, (leader + 2) % 3
    play.isolate(third)
    play.decide(leader)  # Held by two; the third member never hears of it.
    play.crash(second)
    play.members[second].disk.rot(2)
    play.start(second)
    play.mend()
    play.drop(Batches)
    play.cut(leader, third)
    play.crash(leader)
    play.start(leader)
    play.pass_time(300)
    state = play.members[second].state
    play.expect(state.view > 1, "no view names the damaged batch")
    play.crash(leader)
    play.pass_time(1_000)
    if (slot := play.leader()) is not None:
        play.decide(slot)
