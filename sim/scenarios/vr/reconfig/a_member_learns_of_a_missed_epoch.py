"""A member that missed the end of an epoch learns of it from the others (M-5)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    lost, away = play.others(leader)
    third = play.blank(lost)
    play.ask(leader, third)
    play.end_epoch(leader)
    play.lose(away)
    play.settle()
    play.decide(play.lead(), 2)
    play.mend()
    play.pass_time(400)
    play.expect(play.epochs(away) == {2}, "a member defends an old table")
