"""An unreadable batch keeps its place in the log, and so do all later batches (S-14)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(5)
    play.disk.rot(3)
    play.crash()
    play.expect(play.disk.opened.tail.head_op == 5, "what lies behind the damage is gone")
