"""A primary without acks orders at most one window of batches (N-7)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.freeze(*play.others(leader))
    window = play.members[leader].state.limits.window_batches
    play.order(leader, window)
    play.settle()
    replica = play.members[leader].replica
    play.expect(replica is not None and not replica.can_propose, "the window has no bound")
