"""A backup that restarts rejoins its view without causing a view change (R-3)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader, 2)
    play.pass_time(30)
    view = play.members[leader].state.view
    for slot in play.others(leader):
        play.crash(slot, lands=True)
        play.start(slot)
        play.pass_time(30)
        play.decide(leader)
    play.expect(play.members[leader].state.view == view, "a restart of a backup ended the view")
