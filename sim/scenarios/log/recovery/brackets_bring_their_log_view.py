"""A log that is in force after a crash is reported under its own view (I-3)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(3)
    play.enter(4)
    start = play.install(4, play.id_at(2), 2)
    play.crash()
    superblock = play.disk.opened.superblock
    play.expect((superblock.log_view, superblock.vouch) == (4, start), "a log without its view")
