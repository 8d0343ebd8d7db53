"""A vote under another member table does not count under this one (M-5)."""

from __future__ import annotations

from fusee.vr.messages import ExitView
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    view = play.members[leader].state.view
    for epoch in (0, 2):
        for slot in play.others(leader):
            play.members[leader].receive(slot, ExitView(epoch=epoch, view=view))
    play.settle()
    play.expect(play.members[leader].state.view == view, "another epoch's votes deposed a primary")
