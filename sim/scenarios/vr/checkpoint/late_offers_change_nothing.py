"""A late checkpoint offer is ignored if the member's log already covers it (C-7)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from fusee.vr.messages import GetManifest, Offer
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    play.form(3)  # It remembers having had that batch.
    leader = play.lead()
    backup, _ = play.others(leader)
    play.hold(backup, Made)  # Its own store has come to no mark yet.
    play.mark(leader)
    old = play.members[leader].state.checkpoints.own
    play.mark(leader, 2)
    view = play.members[leader].state.view
    play.members[backup].receive(leader, Offer(epoch=1, view=view, checkpoint=old))
    play.pass_time(100)
    is_taken = any(isinstance(message, GetManifest) for _, _, message in play.sent)
    play.expect(not is_taken, "a store would go back")
