"""A primary whose last committed batch is damaged continues from that batch's time (TM-1)."""

from __future__ import annotations

from fusee.vr.messages import Batches
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    late = 0  # Its clock is behind those of the others.
    play.expect(leader != late, "the late one leads")
    play.decide(leader, 2)
    play.crash(late)
    play.members[late].disk.rot(2)
    play.drop(Batches)
    play.start(late)
    play.pass_time(10)
    play.members[leader].hand_over(late)
    play.settle()
    play.expect(play.leader() == late, "the late one does not lead")
    play.members[late].propose(b"too soon")
    play.mend()
    play.pass_time(30)
    play.decide(late)
