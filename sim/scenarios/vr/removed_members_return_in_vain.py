"""Two removed members and one that missed their removal cannot continue the old epoch (M-5)."""

from __future__ import annotations

from fusee.vr.messages import Commit
from sim.harness.reconfig import FiveReplicaHarness


def play(play: FiveReplicaHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    *removed, friend, late = play.others(leader)
    for member in removed:
        play.crash(member)
    play.remove(leader, *removed)
    play.end_epoch(leader)
    play.drop(Commit)
    play.cut(leader, friend)
    play.settle()
    play.crash(late)  # It holds the last batch, and does not know that it is committed.
    play.mend()
    play.turn(leader)
    play.decide(leader, 3)

    for member in (*removed, late):
        play.cut(member, leader, friend)
        play.start(member)
    play.pass_time(2_000)
    play.expect(play.epochs(late) == {2}, "the old quorum has not found the end of its epoch")
    leading = [member for member in (*removed, late) if play.members[member].propose(b"lost")]
    play.expect(not leading, f"member {leading} leads beside the group of three")
