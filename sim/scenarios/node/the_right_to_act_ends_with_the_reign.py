"""GN-4: who hands the lead over has no right to act from that moment on."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.members[leader].hand_over((leader + 1) % 3)
