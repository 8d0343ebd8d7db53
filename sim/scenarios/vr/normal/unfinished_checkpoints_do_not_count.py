"""A checkpoint that a member is still fetching does not count as a second copy (C-5)."""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build, Made
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt, slow = play.others(leader)
    play.hold(hurt, Made)
    play.mark_until_trimmed(leader)
    play.crash(hurt)
    play.members[hurt].disk.rot(1)
    play.hold(slow, Made)  # From here on only the primary's store comes to marks.
    play.mark(leader)
    play.cut(hurt, slow)
    play.hold(hurt, Build)
    play.start(hurt)
    play.pass_time(50)
    shared_op = play.members[slow].disk.checkpoint.op
    for _ in range(3):
        play.mark(leader)
    play.expect(play.base_op(leader) <= shared_op, "an unfinished checkpoint counts")
