"""The node ships a batch to the others before its own write begins (N-1)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    play.decide(leader, 3)
