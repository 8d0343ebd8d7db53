"""If the only donor of a checkpoint dies, another member's older checkpoint is used (N-9)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from fusee.vr.messages import Chunk
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    behind, late = play.others(leader)
    play.isolate(behind)
    play.mark_until_trimmed(leader)
    play.hold(late, Made)
    newest_op = play.mark(leader)
    play.mend()
    play.hold(late, Made)
    play.drop(Chunk)
    play.pass_time(500)
    known = play.members[behind].state.checkpoints
    play.expect(known.fetch is not None and known.fetch.checkpoint.op == newest_op, "not asked for")
    play.crash(leader)
    play.drop()

    play.pass_time(5_000)

    play.expect(known.own.op > 0, "two of three wait for the one that is dead")
