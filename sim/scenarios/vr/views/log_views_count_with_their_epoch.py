"""A log that ends with its epoch loses to one in the next epoch, regardless of view (M-3)."""

from __future__ import annotations

from fusee.vr.messages import Commit, DoViewChange, PrepareOk
from sim.harness.protocol import STEPS_MAX
from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    old, behind = play.others(leader)
    new = play.blank(old)
    play.ask(leader, new)
    play.end_epoch(leader)
    play.drop(Commit, DoViewChange)
    play.settle()
    play.expect(play.epochs(leader) == {2}, "the epoch does not end")
    play.stop(old)
    play.stop(behind)
    play.drop()
    leader = play.lead()
    play.drop(Commit)
    play.decide(leader)  # Its friend does not hear that this is decided.
    view = play.members[leader].state.view
    # The two who have not heard of it go on in the old epoch, to later views.
    play.mend()
    friend, *_ = play.others(leader, old, behind)
    play.stop(leader)
    play.stop(friend)
    play.drop(PrepareOk)
    for _ in range(STEPS_MAX):
        play.pass_time()
        if play.members[behind].state.log_view > view:
            break
    play.drop()
    play.pass_time(200)
    play.expect(play.epochs(old, behind) == {2}, "the old members do not end the epoch")
    play.mend()
    play.stop(leader)
    play.decide(play.lead(other_than=leader))
