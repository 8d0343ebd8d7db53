"""V-15: next in line is a late member, and nothing can be decided before it has what it misses."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    late = (leader + 1) % 3
    play.isolate(late)
    play.decide(leader, 20)
    play.crash(leader)
    play.mend()
    play.expect(play.lead() == late, "it gives the lead away, and is waited for all the same")
    play.decide(late)
