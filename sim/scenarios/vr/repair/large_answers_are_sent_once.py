"""A large catch-up reply is not sent again while it may still be in transit (H-6)."""

from __future__ import annotations

from fusee.base.limits import KIB
from fusee.vr.messages import LogRange
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    behind, _ = play.others(leader)
    play.crash(behind)
    for _ in range(4):
        play.members[leader].propose(bytes(200 * KIB))
        play.settle()
    play.drop(LogRange)
    play.start(behind)

    play.pass_time(500)
    play.expect(len(play.said(leader, LogRange)) == 1, "the link is filled with copies")
    play.pass_time(500)
    play.expect(len(play.said(leader, LogRange)) == 2, "what is lost is not sent again")
    play.mend()
    play.connect(behind)
    play.pass_time(50)
    play.expect(play.members[behind].state.durable_op == 4, "a new connection waits for the old")
