"""A member that waits for a view to start ignores the StartView of an earlier view (V-10)."""

from __future__ import annotations

from fusee.vr.messages import StartView
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    begun = play.said(leader, StartView)[-1]
    third = (leader + 2) % 3
    play.drop(StartView)
    play.members[leader].hand_over((leader + 1) % 3)
    play.pass_time(20)
    state = play.members[third].state
    play.expect(state.view > begun.view, "the member does not wait for a later view")
    play.members[third].receive(leader, begun)
    play.settle()
    play.expect(not state.is_normal, "it follows with the log of an earlier view")
