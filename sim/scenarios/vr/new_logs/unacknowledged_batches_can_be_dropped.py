"""An unreadable batch that only one member had does not block the group."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.isolate(leader)
    play.order(leader)
    play.settle()
    play.crash(leader)
    play.members[leader].disk.rot(2)
    play.start(leader)
    play.mend()
    play.cut(*play.others(leader))  # So no quorum comes together without it.
    play.expect(play.lead() == leader, "the member that reaches all others is not primary")
    play.decide(leader)
