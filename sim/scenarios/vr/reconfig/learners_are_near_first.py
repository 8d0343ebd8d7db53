"""A learner becomes a member only once it has the log (M-1)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    play.decide(leader, 12)
    lost, _ = play.others(leader)
    play.crash(lost)
    new = play.blank(lost)
    play.freeze(new)
    play.ask(leader, new)
    play.pass_time(60)
    play.expect(play.epochs(leader) == {1}, "a member without a log")
    play.thaw(new)
    play.turn(leader)
