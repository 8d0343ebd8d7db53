"""While no view begins, a member still repairs a committed batch that others may need (H-7)."""

from __future__ import annotations

from fusee.vr.messages import DoViewChange, StartView
from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    leader = play.lead()
    play.decide(leader, 3)
    play.garble(leader, 1, 1)
    play.drop(DoViewChange, StartView)  # No view begins in which the leader could ask.
    play.start(leader)
    play.pass_time(200)
    state = play.members[leader].state
    play.expect(not state.is_normal, "a view has begun")
    play.expect(state.durable_op == 3, "a damaged batch waits for a view that may need it")
