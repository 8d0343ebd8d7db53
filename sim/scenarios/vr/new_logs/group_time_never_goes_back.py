"""A primary that has just received its log continues from that log's time (J13)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    late = 0  # Its clock is behind those of the others.
    play.expect(leader != late, "the late one leads")
    play.isolate(late)
    play.decide(leader, 5)
    play.pass_time(30)
    play.mend()
    play.members[leader].hand_over(late)
    play.settle()
    play.expect(play.lead() == late, "the late one does not lead")
    play.decide(late)
