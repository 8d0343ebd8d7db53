"""S-9: where a later frame proves that a batch was durable, an old unit is no torn end."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(5)
    play.disk.lose_write(4)
    play.crash()
    play.expect(play.disk.opened.tail.head_op == 5, "an acknowledged batch was taken for torn")
