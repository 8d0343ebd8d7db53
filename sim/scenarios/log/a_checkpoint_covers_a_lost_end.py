"""C-2, S-11: a log has lost its last batch, and its checkpoint holds it. The log goes on."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(4)
    play.keep(4)
    play.disk.rot_end()
    play.crash()
    play.write(2)
    play.crash()
    play.expect(len(play.disk.frames) == 6, "the log does not go on behind its checkpoint")
