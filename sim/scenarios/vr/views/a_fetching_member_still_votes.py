"""A member that is fetching a checkpoint when the primary dies still votes (C-8)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.decide(leader, 2)
    play.isolate(behind)
    play.mark_until_trimmed(leader)
    play.mend()
    play.hold(behind, Build)
    play.pass_time(50)
    play.expect(play.members[behind].state.checkpoints.fetch is not None, "nothing is taken")
    play.crash(leader)
    play.lead()
