"""A checkpoint is installed once, even if an earlier superblock write completes meanwhile.

See I-2, C-6.
"""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Build
from fusee.vr.ready import Install, Save
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    late, other = play.others(leader)
    play.isolate(late)
    play.mark_until_trimmed(leader)
    play.mark_until_trimmed(leader)
    play.mend()
    play.hold(late, Build)
    play.hold(late, Save)
    play.hold(late, Install)
    play.crash(other)
    play.start(other)
    play.connect(other)
    play.pass_time(50)
    play.release(Build)
    play.pass_time(20)
    play.expect(play.members[late].state.job is not None, "the log does not begin anew")
    play.release(Save)
    play.pass_time(20)
    play.release(Install)
    play.pass_time(50)
