"""A lagging member gets a checkpoint if the batches it needs are corrupt on the others (N-9)."""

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
        play.expect(member.state.checkpoints.floor_op == 0, "the log was trimmed")
        member.disk.rot_late(3)
