"""A replaced member has no vote, although its slot has one (M-10)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    old, _ = play.others(leader)
    new = play.blank(old)
    play.ask(leader, new)
    play.turn(leader)
    play.pass_time(300)
    play.expect(play.members[new].state.has_vote, "the new member has no vote")
    play.expect(not play.members[old].state.has_vote, "two members have one slot")
