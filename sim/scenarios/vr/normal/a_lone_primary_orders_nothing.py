"""A primary without a quorum takes no new work, because it may have been replaced (SD-1)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.isolate(leader)
    play.pass_time(50)
    replica = play.members[leader].replica
    play.expect(replica is not None and not replica.can_propose, "it would order another batch")
