"""A primary makes its view durable first, so it cannot lead that view again after a crash (G-4)."""

from __future__ import annotations

from fusee.vr.messages import DoViewChange
from fusee.vr.ready import Save
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader, 2)
    second, backup = (leader + 1) % 3, (leader + 2) % 3
    play.drop(DoViewChange)
    play.crash(leader)
    while play.members[second].state.is_normal:
        play.pass_time()
    play.mend()
    play.hold(second, Save)
    play.cut(second, backup, one_way=True)
    play.pass_time(20)
    if play.leader() == second:
        play.order(second)
    play.crash(second)
    play.start(second)
    play.mend()
    play.decide(play.lead())
