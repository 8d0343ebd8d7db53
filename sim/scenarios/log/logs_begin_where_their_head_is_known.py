"""S-15, C-4: a segment begins with a copy, and the batch before it rots. No log begins there."""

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
