"""A group of one commits its growth to three alone, and after that needs a quorum (M-4)."""

from __future__ import annotations

from sim.harness.reconfig import SingleReplicaHarness


def play(play: SingleReplicaHarness) -> None:
    leader = play.lead()
    play.decide(leader, 12)
    play.crash(leader)
    play.start(leader)
    play.lead()  # Nobody's acks will say that the log is decided.
    new = [play.blank(1), play.blank(2)]
    play.ask(leader, *new)
    play.turn(leader)
    leader = play.lead()
    play.decide(leader, 2)
    before = play.members[leader].state.commit_op
    play.isolate(leader)
    play.order(leader)
    play.settle()
    play.expect(play.members[leader].state.commit_op == before, "one of three decides a batch")
