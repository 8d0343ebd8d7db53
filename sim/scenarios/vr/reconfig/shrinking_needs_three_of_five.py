"""The batch that removes two of five members is committed by three, not by two (M-9)."""

from __future__ import annotations

from sim.harness.reconfig import FiveReplicaHarness


def play(play: FiveReplicaHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    friend, *rest = play.others(leader)
    play.remove(leader, *rest[:2])
    play.end_epoch(leader)
    play.lose(*rest)
    play.settle()
    play.expect(play.epochs(leader, friend) == {1}, "two of five have ended the epoch")

    play.mend()
    play.cut(leader, *rest)
    play.cut(friend, *rest)
    successor = play.lead(other_than=leader)
    play.decide(successor, 2)
