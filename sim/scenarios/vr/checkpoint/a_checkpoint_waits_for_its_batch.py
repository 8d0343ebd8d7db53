"""A checkpoint counts only once its batch is on the member's disk (C-5)."""

from __future__ import annotations

from fusee.vr.ready import Write
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt = play.lose_a_batch(leader)
    play.mark(leader)
    play.hold(hurt, Write)
    play.start(hurt)
    play.pass_time(100)
    play.release(Write)
    play.pass_time(100)
    play.expect(play.members[hurt].disk.checkpoint.op > 0, "the checkpoint is never taken")
