"""A duplicate vote counts once (VOL-1)."""

from __future__ import annotations

from fusee.vr.messages import ExitView
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    deaf, other = play.others(leader)
    view = play.members[leader].state.view
    play.cut(leader, deaf)
    while not (asked := play.said(deaf, ExitView)):
        play.pass_time()
    for _ in range(3):  # The network doubles it.
        play.members[other].receive(deaf, asked[0])
        play.settle()
    play.expect(play.members[other].state.view == view, "one member's word moved the group on")
