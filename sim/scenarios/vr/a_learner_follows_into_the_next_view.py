"""A learner that still fetches an ended view's log learns of the next view (V-2).

A member would ask to leave its view, and be told. A learner has no say.
"""

from __future__ import annotations

from fusee.vr.messages import LogRange
from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    play.decide(leader, 12)
    lost, other = play.others(leader)
    play.crash(lost)
    new = play.blank(lost)
    play.drop(LogRange)
    play.ask(leader, new)
    play.pass_time(60)
    play.expect(play.members[new].state.job is not None, "the learner fetches nothing")
    play.members[leader].hand_over(other)
    leader = play.lead(other_than=leader)
    play.mend()
    play.ask(leader, new)
    play.turn(leader)
