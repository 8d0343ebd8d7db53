"""A slow member writes the part of the new view's log that it has only in memory (V-7)."""

from __future__ import annotations

from fusee.vr.messages import Commit
from fusee.vr.ready import Write
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    slow = (leader + 2) % 3
    play.hold(slow, Write)
    play.drop(Commit)
    play.order(leader, 4)
    play.settle()
    play.crash(leader)
    while play.members[slow].state.is_normal:
        play.pass_time()
    play.mend()
    play.lead()
    play.pass_time(50)
    play.expect(len(play.members[slow].disk.frames) == 5, "the end of the log was never written")
