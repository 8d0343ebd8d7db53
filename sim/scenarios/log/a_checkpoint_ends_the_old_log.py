"""A replica's uncommitted batches do not come back after it installs a checkpoint (C-6)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(8)
    play.enter(2)
    play.jump(2, op=6, count=3)
    play.crash()
    play.write(2)
