"""A batch is sent before the primary's own write, and can be committed without it (N-1, N-2)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.freeze(leader)
    play.decide(leader, 5)
    play.expect(play.members[leader].state.commit_op == 6, "the primary waits for its own disk")
    play.expect(play.members[leader].state.durable_op == 1, "its disk was not slow")
