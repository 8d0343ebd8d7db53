"""N-9: what a member misses has rotted at the others, whose stores have it: nobody mends that."""

from __future__ import annotations

from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.decide(leader, 2)
    play.isolate(behind)
    play.decide(leader, 3)
    play.mark(leader)
    play.decide(leader, 3)
    for slot in play.others(behind):
        member = play.members[slot]
        play.expect(member.state.checkpoints.floor_op == 0, "the log was let go of")
        member.disk.rot_late(3)
