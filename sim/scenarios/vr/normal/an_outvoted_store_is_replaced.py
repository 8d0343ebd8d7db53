"""A run store that differs from a quorum's is replaced, and the group keeps running (C-18)."""

from __future__ import annotations

from msgspec.structs import replace

from fusee.vr.checkpoint.store_duties import Made
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    backup, sound = play.others(leader)
    for drifted in (backup, leader):
        play.hold(drifted, Made)
        play.mark(leader)
        right = play.members[sound].state.checkpoints.own
        known = play.members[drifted].state.checkpoints
        known.made = replace(right, content_id=b"another content.")
        play.release(Made)

        play.pass_time(500)

        play.expect(known.own == right, f"member {drifted} continues with a wrong store")
