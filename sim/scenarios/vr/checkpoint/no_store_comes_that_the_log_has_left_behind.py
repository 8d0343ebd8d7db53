"""A replacement store is rejected if the log has been trimmed past it meanwhile (C-17)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build, Made
from fusee.vr.ready import Keep
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt, late = play.others(leader)
    old_op = play.mark(leader)
    play.hold(late, Made)
    play.mark(leader)
    play.hold(hurt, Keep)
    play.mark(leader)
    play.hold(hurt, Build)
    known = play.members[hurt].state.checkpoints
    play.cut(leader, hurt)
    play.members[hurt].corrupt_store()
    play.pass_time(30)
    play.expect(known.fetch is not None and known.fetch.checkpoint.op == old_op, "not asked for")
    play.release(Keep)
    play.settle()
    play.expect(play.base_op(hurt) > old_op, "the log was not trimmed")
    play.release(Build)

    play.pass_time(30)

    stored_op = play.members[hurt].disk.store.applied.op
    play.expect(stored_op >= play.base_op(hurt), "neither store nor log has some batches")
