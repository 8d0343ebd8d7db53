"""A planned handover makes the chosen member the next primary (SD-4)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    for step in (1, 2):
        leader = play.lead()
        play.decide(leader)
        target = (leader + step) % 3
        play.members[leader].hand_over(target)
        play.settle()
        play.pass_time(10)
        play.expect(play.leader() == target, "another member leads")
