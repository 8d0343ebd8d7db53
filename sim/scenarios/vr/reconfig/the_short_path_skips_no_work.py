"""Work that waits for a commit takes a replica off the short path (N-16).

A later tick would find the work too, so only the check of each skipped look notices the delay.
"""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.pass_time(30)
    slow, lost = play.others(leader)

    play.freeze(slow, lost)
    play.order(leader)
    play.expect(play.members[leader].read(1), "the primary takes no question")
    play.pass_time(20)
    play.mend()
    play.pass_time(30)
    play.expect(play.checkers.answers == 1, "the read is never answered")

    epoch = play.members[slow].state.epoch
    play.crash(lost)
    play.ask(leader, play.blank(lost))
    play.pass_time(100)
    play.expect(play.members[slow].state.epoch == epoch + 1, "the next epoch does not begin")
