"""A member acknowledges up to its first damaged batch, and no further (H-2)."""

from __future__ import annotations

from fusee.vr.messages import Batches, PrepareOk
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader, 3)
    holed, _ = play.others(leader)
    play.pass_time(50)
    play.crash(holed)
    play.members[holed].disk.rot(2)
    play.drop(Batches)
    play.start(holed)
    play.decide(leader, 2)
    play.pass_time(50)
    play.expect(play.said(holed, PrepareOk)[-1].durable.op == 1, "a damaged batch was acknowledged")
