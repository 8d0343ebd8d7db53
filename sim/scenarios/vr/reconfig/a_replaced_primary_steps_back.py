"""A replaced primary leads until that is committed, and then the group does not wait for it.

See M-7.
"""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    play.decide(leader, 2)
    new = play.blank(leader)
    play.ask(leader, new)
    play.turn(play.others(leader, new)[0])
    second = play.lead(other_than=leader)
    play.crash(leader)
    play.decide(second, 2)
