"""A checkpoint replaces an unreadable batch that no other log has (H-1, C-4)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt, _ = play.others(leader)
    play.hold(hurt, Made)  # Its own store goes on slowly, and does not have the batch yet.
    play.mark_until_trimmed(leader)
    play.crash(hurt)
    play.members[hurt].disk.rot(1)
    play.start(hurt)
    play.pass_time(100)
    state = play.members[hurt].state
    play.expect(state.durable_op == state.head_op, "a damaged batch is missed for ever")
