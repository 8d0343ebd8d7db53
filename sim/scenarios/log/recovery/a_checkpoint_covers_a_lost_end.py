"""A log that has lost its last batch continues if its checkpoint holds that batch (C-2, S-11)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(4)
    play.keep(4)
    play.disk.rot_end()
    play.crash()
    play.write(2)
    play.crash()
    play.expect(len(play.disk.frames) == 6, "the log does not continue after its checkpoint")
