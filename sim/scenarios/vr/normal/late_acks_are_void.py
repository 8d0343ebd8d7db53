"""A delayed ack from an earlier view does not count, since its batch may be corrupt now (V-8)."""

from __future__ import annotations

from fusee.vr.messages import Batches, PrepareOk
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, third = (leader + 1) % 3, (leader + 2) % 3
    play.drop(PrepareOk)
    play.order(leader)
    play.settle()
    late = play.said(third, PrepareOk)[-1]
    play.expect(late.durable.op == 2, "the batch was not acknowledged")
    play.crash(leader)
    play.expect(play.lead() == second, "the next member does not lead")
    play.crash(third)
    play.members[third].disk.rot(2)
    play.start(third)
    play.drop(PrepareOk, Batches)
    play.members[second].receive(third, late)
    play.settle()
    play.expect(play.members[second].state.commit_op == 1, "one disk decided a batch")
