"""Every backup loses its connection to the primary once, and the primary stays (V-1)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    view = play.members[leader].state.view
    for backup in play.others(leader):
        play.members[backup].disconnected(leader)
        play.pass_time(1_000)
        play.decide(leader)
    play.expect(play.members[leader].state.view == view, "old requests ended a view")
