"""A stale unit is not a torn end if a later frame proves that its batch was durable (S-9)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(5)
    play.disk.lose_write(4)
    play.crash()
    play.expect(play.disk.opened.tail.head_op == 5, "an acknowledged batch was taken for torn")
