"""A member on a restored disk cannot choose the next view's log, even as its primary (RM-2)."""

from __future__ import annotations

from sim.protocol.restored_disk import copy_of
from sim.scenarios.vr.repair.older_copies_are_noticed import Behind


def play(play: Behind) -> None:
    leader = play.lead()
    play.decide(leader)
    forgetful = (leader + 1) % 3
    play.behind = (leader + 2) % 3
    copy = copy_of(play.members[forgetful].disk)
    play.decide(leader)
    play.pass_time(20)
    play.crash(leader)
    play.crash(forgetful)
    play.set_back(forgetful, copy)
    play.pass_time(1_000)
    if (slot := play.leader()) is not None:
        play.decide(slot)
    play.behind = -1
    play.start(leader)
    play.decide(play.lead())
    play.expect(play.members[forgetful].disk.is_barred, "an older copy is believed")
