"""A StartView that comes again changes nothing (V-10)."""

from __future__ import annotations

from fusee.vr.messages import StartView
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    again = play.said(leader, StartView)[-1]
    play.decide(leader, 3)
    for slot in play.others(leader):
        play.members[slot].receive(leader, again)
        play.expect(play.members[slot].state.is_normal, "a view began twice")
    play.settle()
