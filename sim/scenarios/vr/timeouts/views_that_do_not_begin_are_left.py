"""If the next primary is dead too, the others move on to the one after it (V-5)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(5)
    leader = play.lead()
    play.decide(leader)
    play.crash((leader + 1) % 5)
    play.crash(leader)
    play.decide(play.lead())
