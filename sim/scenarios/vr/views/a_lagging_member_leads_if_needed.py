"""A lagging member that is next in line leads if nothing can be committed without it (V-15)."""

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
