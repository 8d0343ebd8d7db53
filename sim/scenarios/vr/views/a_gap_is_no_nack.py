"""The only member left that has acknowledged three batches cannot name the first one (H-10)."""

from __future__ import annotations

from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    leader = play.lead()
    witness, absent = play.others(leader)
    play.decide(leader)
    play.isolate(absent)
    play.order(leader, 3)
    play.settle()
    play.crash(leader)
    play.garble(witness, 2, 3)
    play.start(witness)
    play.mend()
    play.pass_time(500)
    play.expect(play.leader() is None, "a view begins without batches that were decided")
