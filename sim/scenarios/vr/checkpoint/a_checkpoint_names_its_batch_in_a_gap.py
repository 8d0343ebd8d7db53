"""A member asks only for batches that are gone, and the checkpoint lies in a later gap (H-9)."""

from __future__ import annotations

from fusee.vr.batch_requests import BATCHES_PER_MESSAGE_MAX
from fusee.vr.checkpoint.store_duties import Made
from sim.harness.repair import RepairHarness


def play(play: RepairHarness) -> None:
    leader = play.lead()
    hurt, _ = play.others(leader)
    play.hold(hurt, Made)  # Its own store does not have the batches yet.
    last_op = 2 * BATCHES_PER_MESSAGE_MAX
    play.decide(leader, last_op)
    while play.base_op(leader) < last_op:
        play.mark_until_trimmed(leader)
    mark_op = play.members[leader].state.checkpoints.own.op
    play.decide(leader, 3)
    play.garble(hurt, mark_op, mark_op + 1)
    play.garble(hurt, 2, last_op, step=2)
    play.start(hurt)
