"""The log is not trimmed to a checkpoint that only the primary has (C-4, C-5)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build, Made
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    behind, slow = play.others(leader)
    play.decide(leader, 2)
    play.hold(slow, Made)
    play.hold(behind, Build)
    play.isolate(behind)
    for _ in range(3):
        play.mark(leader)
    play.expect(
        play.base_op(leader) == 0, "the log was trimmed although only one member has the checkpoint"
    )
    play.members[leader].disk.store.rot()
