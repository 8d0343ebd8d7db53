"""N-11, V-1: one member loses its connection to the primary, and only asks to leave."""

from __future__ import annotations

from sim.harness.protocol import GroupPlay


def play(play: GroupPlay) -> None:
    leader = play.lead()
    play.decide(leader)
    view = play.members[leader].state.view
    backup, _ = play.others(leader)
    play.members[backup].disconnected(leader)
    play.settle()
    play.expect(play.members[leader].state.view == view, "one broken connection ended a view")
