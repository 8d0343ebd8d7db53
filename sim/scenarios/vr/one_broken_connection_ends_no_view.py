"""One member loses its connection to the primary, and only asks to leave (N-11, V-1)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    view = play.members[leader].state.view
    backup, _ = play.others(leader)
    play.members[backup].disconnected(leader)
    play.settle()
    play.expect(play.members[leader].state.view == view, "one broken connection ended a view")
