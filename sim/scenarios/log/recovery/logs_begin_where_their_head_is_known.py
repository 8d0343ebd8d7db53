"""A log is not trimmed to a segment that starts with a copy and follows a corrupt batch.

See S-15, C-4.
"""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(6)  # They fill the first segment.
    first = play.disk.frames[0].batch
    play.disk.make_unreadable(1)
    play.crash()
    play.repair(first)
    play.disk.make_unreadable(6)
    play.crash()
    play.keep(5)
    play.crash()
    play.expect(play.disk.base_op == 0, "the log begins where nothing says what came before")
