"""A torn write of several batches ends the log at the first one that did not land (S-9)."""

from __future__ import annotations

from random import Random

from fusee.vr.ready import Write
from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(3)
    for seed in range(100):
        play.crash()
        write = Write(play.batches(play.head, 4), 0, play.head.op)
        play.disk.land(write, Random(seed), may_be_garbage=False)
    play.expect(play.disk.unknown is None, "a write that was cut off left a doubt")
