"""C-4, C-5: only the primary has a checkpoint, and then nobody. The log still holds everything."""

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
    play.expect(play.base_op(leader) == 0, "the log was let go of for one copy of its content")
    play.members[leader].disk.store.rot()
