"""A primary loses its right to act at the moment of a handover (GN-4)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.members[leader].hand_over((leader + 1) % 3)
