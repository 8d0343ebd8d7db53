"""A checkpoint removes a dropped member table from a member's log (C-11, M-9)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    moved, other = play.others(leader)
    new = play.blank(moved)
    play.ask(leader, new)
    play.end_epoch(leader)
    play.lose(leader, new)
    play.settle()
    second = play.lead(other_than=leader)
    for _ in range(4):
        play.decide(second)
        play.members[second].mark()
        play.pass_time(30)
    play.expect(play.members[second].disk.base_op > 2, "the logs still hold the end of the epoch")
    play.mend()
    play.pass_time(300)
    play.expect(play.epochs(leader, moved, other) == {1}, "a dropped table is in force")
