"""V-5: the member that is to lead next is dead, too: the others go on to the one after it."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(5)
    leader = play.lead()
    play.decide(leader)
    play.crash((leader + 1) % 5)
    play.crash(leader)
    play.decide(play.lead())
