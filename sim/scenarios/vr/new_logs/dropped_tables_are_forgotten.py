"""A table that a view change has dropped is not in force, whatever is committed instead (M-9)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    moved, other = play.others(leader)
    new = play.blank(moved)
    play.ask(leader, new)
    play.end_epoch(leader)
    play.lose(leader, new)
    play.settle()
    second = play.lead(other_than=leader)
    play.decide(second, 3)
    play.mend()
    play.pass_time(300)
    play.expect(play.epochs(leader, moved, other) == {1}, "a dropped table is in force")
