"""A checkpoint never holds more than the member's own durable log (C-2, C-12)."""

from __future__ import annotations

from fusee.vr.ready import Write
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    slow, _ = play.others(leader)
    play.decide(leader)
    play.hold(slow, Write)
    play.mark(leader, 2)
    play.crash(slow)
    play.start(slow)
    disk = play.members[slow].disk
    play.expect(disk.checkpoint.op <= len(disk.frames), "a log ends before its checkpoint")
