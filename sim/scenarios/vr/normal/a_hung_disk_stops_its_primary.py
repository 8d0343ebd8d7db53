"""A primary whose disk hangs orders only so much more than it holds (N-8)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.freeze(leader)
    lag_max = play.members[leader].state.limits.lag_batches
    play.decide(leader, lag_max)
    replica = play.members[leader].replica
    play.expect(replica is not None and not replica.can_propose, "it never stops")
    play.mend()
    play.settle()
    play.decide(leader)
