"""A log is trimmed as soon as the disk is full, without waiting for a mark (C-16)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    late, _ = play.others(leader)
    play.isolate(late)
    play.mark_until_trimmed(leader)
    play.mend()
    play.hold(late, Build)
    play.pass_time(300)
    base_op = play.base_op(leader)
    for _ in range(4):
        play.mark(leader)
    play.expect(play.base_op(leader) == base_op, "the log is not kept for the lagging member")
    state = play.members[leader].state
    state.is_full, state.is_steady = True, False
    play.pass_time(50)
    play.expect(play.base_op(leader) > base_op, "a full disk stays full")
    play.release(Build)
