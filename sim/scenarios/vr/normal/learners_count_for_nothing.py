"""A learner's acks commit nothing (M-8)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    slow, lost = play.others(leader)
    play.crash(lost)
    new = play.blank(lost)
    play.freeze(slow)
    play.ask(leader, new)
    play.pass_time(60)
    play.expect(play.epochs(leader) == {1}, "one member of three has ended the epoch")
    ending = play.members[leader].state.ending
    play.expect(ending is not None, "the learner is near, and the epoch does not end")
