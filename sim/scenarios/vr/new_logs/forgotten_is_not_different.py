"""A new view may name batches that a member no longer keeps in memory."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    play.decide(leader, 5)
    play.pass_time(20)
    second = (leader + 1) % 3
    play.crash(second)
    play.members[second].disk.rot(2)  # What is to be repaired is kept, with all behind it.
    play.start(second)
    play.members[leader].hand_over(second)
    play.settle()
    play.expect(play.lead() == second, "the lead was not handed over")
    play.decide(second)
