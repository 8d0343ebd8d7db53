"""A lagging store is replaced if it needs a corrupt batch that the others have trimmed (H-5)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    late, _ = play.others(leader)
    play.hold(late, Made)
    play.mark_until_trimmed(leader)
    hurt = play.members[late]
    before = hurt.state.checkpoints.own.op
    lost_op = before + 1
    hurt.disk.rot_late(lost_op)
    hurt.miss(lost_op)
    for _ in range(2):
        play.mark(leader)
    play.pass_time(2_000)
    play.expect(hurt.state.checkpoints.own.op > lost_op, "its store waits for ever")
    play.release(Made)
