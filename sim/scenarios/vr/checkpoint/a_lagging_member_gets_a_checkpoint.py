"""A member whose missing batches are in no log any more gets a checkpoint (N-9, C-6)."""

from __future__ import annotations

from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.decide(leader, 2)
    play.isolate(behind)
    base_op = play.mark_until_trimmed(leader)
    play.expect(base_op > 2, "the logs still hold what is missed")
    play.decide(leader, 3)
