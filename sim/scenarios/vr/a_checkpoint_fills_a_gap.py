"""A checkpoint inside a gap replaces the gap's batches that the others have trimmed (H-9)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    leader = play.lead()
    hurt, _ = play.others(leader)
    play.hold(hurt, Made)  # Its own store does not have the batches yet.
    play.mark_until_trimmed(leader)
    mark_op = play.members[leader].state.checkpoints.own.op
    play.decide(leader, 3)
    play.garble(hurt, 1, mark_op + 1)
    play.start(hurt)
    play.pass_time(200)
    taken = play.members[hurt].state.checkpoints.own
    play.expect(taken.op == mark_op, "a gap that no log can fill stays open")
