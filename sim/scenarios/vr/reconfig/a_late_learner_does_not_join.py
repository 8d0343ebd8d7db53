"""A learner does not join if it returns after its operator has stopped waiting (M-12)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    one, two = play.others(leader)
    late, new = play.blank(one), play.blank(two)
    play.isolate(late)
    play.ask(leader, late)
    play.pass_time(60)
    play.withdraw_members(leader, late)
    play.mend()
    play.pass_time(300)
    play.expect(
        play.epochs(leader) == {1}, "a member joined after its operator had stopped waiting"
    )
    play.expect(play.ask(leader, new), "a request that is over is in the way")
    play.turn(leader)
