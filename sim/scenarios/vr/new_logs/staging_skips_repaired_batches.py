"""A member that is repaired while it stages a log does not wait for batches it has (I-6, C-7)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from fusee.vr.messages import Batches, Offer
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt, other = play.others(leader)
    play.hold(hurt, Made)
    play.mark(leader, 4)
    play.decide(leader, 2)
    play.crash(hurt)
    play.members[hurt].disk.rot(1)
    play.decide(leader, 12)
    play.crash(leader)
    play.start(leader)
    play.lead()
    for slot in (leader, other):
        play.members[slot].disk.rot_late(3)  # Their checkpoints hold it: nobody mends that.
    play.drop(Batches, Offer)
    play.start(hurt)
    play.pass_time(100)
    play.expect(play.members[hurt].state.staged is not None, "nothing is staged")
    late = Batches(epoch=1, view=1, batches=(play.members[hurt].disk.frames[0].batch.data,))
    play.members[hurt].receive(leader, late)  # It had asked for that before it heard of the view.
    play.settle()
