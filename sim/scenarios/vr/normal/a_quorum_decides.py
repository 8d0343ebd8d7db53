"""A batch that less than a quorum holds is not committed (N-2)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.isolate(leader)
    play.order(leader)
    play.settle()
    play.expect(play.members[leader].state.commit_op == 1, "one disk of three has decided")
