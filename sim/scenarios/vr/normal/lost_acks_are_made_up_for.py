"""A lost ack is repeated in the reply to the next heartbeat (N-5)."""

from __future__ import annotations

from fusee.vr.messages import PrepareOk
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.drop(PrepareOk)
    play.order(leader)
    play.settle()
    play.mend()
    play.pass_time(20)
    play.expect(play.members[leader].state.commit_op == 2, "a lost ack was not made up for")
