"""A restarted backup without a primary offers a checkpoint beyond its log's commit point (C-14)."""

from __future__ import annotations

from fusee.log.superblock import Checkpoint
from fusee.vr.checkpoint.store_duties import Made
from fusee.vr.messages import GetManifest, Offer
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    slot, asker = play.others(leader)
    play.hold(slot, Made)  # Its store reports the checkpoint only after the restart.
    op = play.mark(leader)
    play.crash(slot)
    play.release(Made)
    play.isolate(slot)
    play.start(slot)
    donor = play.members[slot]
    play.expect(donor.state.is_normal and donor.state.commit_op < op, "its log shows the commit")
    donor.store_done(donor.life, Made(play.members[leader].state.checkpoints.own))
    play.settle()
    donor.receive(asker, GetManifest(epoch=1, view=donor.state.view, checkpoint=Checkpoint()))
    play.settle()
    offered = [one.checkpoint.op for one in play.said(slot, Offer)]
    play.expect(op in offered, "the checkpoint waits for a primary")
