"""A learner that fetches an ended epoch's log learns of the next from an unknown member (M-5)."""

from __future__ import annotations

from fusee.vr.messages import LogRange
from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    play.form(3, kept=0)
    old = play.lead()
    play.decide(old, 12)
    lost, _ = play.others(old)
    play.crash(lost)
    late = play.blank(lost)
    play.drop(LogRange)
    play.ask(old, late)
    play.pass_time(60)
    play.expect(play.members[late].state.job is not None, "the learner fetches nothing")
    play.withdraw_members(old, late)
    play.mend()
    play.lose(late)

    new = play.blank(old)
    play.ask(old, new)
    play.turn(new)
    play.crash(old)
    if (leader := play.lead()) != new:
        play.members[leader].hand_over(play.members[new].state.slot)
        play.lead(other_than=leader)
    play.mend()
    play.ask(new, late)
    play.turn(new)
