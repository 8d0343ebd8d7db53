"""Record groups that were queued when a reign ended are not ordered in a later one (GN-2)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    play.isolate(leader)
    play.order(leader, 5)
    other = play.lead(other_than=leader)
    play.mend()
    play.pass_time(100)
    play.members[other].hand_over(leader)
    play.expect(play.lead() == leader, "the chosen member does not lead")
    play.decide(leader)
