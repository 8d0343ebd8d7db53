"""A later checkpoint waits while the superblock write for the current one is in flight (C-7)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Collect
from fusee.vr.ready import Keep
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt = play.lose_a_batch(leader)
    play.start(hurt)
    play.hold(hurt, Keep)
    play.pass_time(300)
    fetch = play.members[hurt].state.checkpoints.fetch
    play.expect(fetch is not None and fetch.is_built, "no checkpoint is in hand")
    play.hold(hurt, Collect)
    play.mark_until_trimmed(leader)
    play.pass_time(300)
    play.release(Keep)
    play.pass_time(100)
    play.release(Collect)
    play.pass_time(100)
    state = play.members[hurt].state
    play.expect(state.durable_op == state.head_op, "a damaged batch is missed for ever")
