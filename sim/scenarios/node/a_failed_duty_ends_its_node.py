"""A node whose disk has failed stops, and sends nothing more (GN-5)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    member = play.members[play.others(leader)[0]]
    member.fails = OSError(5, "Input/output error")
    play.decide(leader)
    play.expect(not member.is_up, "a member continues after a failed write")
    play.decide(leader)
