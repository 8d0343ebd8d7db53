"""A crash in the write after a damaged batch does not make that batch look unwritten (S-15)."""

from __future__ import annotations

from random import Random

from fusee.vr.ready import Write
from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(3)
    play.disk.rot(3)
    for seed in range(4):
        play.crash()
        play.expect(play.head.op >= 3, "an acknowledged batch is denied")
        (batch,) = play.batches(play.head, 1)
        play.disk.land(Write((batch,), 0, 2), Random(seed), may_be_garbage=False)
