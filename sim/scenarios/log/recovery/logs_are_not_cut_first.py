"""Power is lost at any call of a log's replacement: the old log is there, or the new one (I-1)."""

from __future__ import annotations

from random import Random

from fusee.vr.ready import Install
from sim.harness.replica_log import ReplicaLogHarness

TRIES = 12


def play(play: ReplicaLogHarness) -> None:
    play.write(4)
    for view in range(1, TRIES + 1):
        play.enter(view)
        base, old = play.id_at(2), play.head
        batches = play.batches(base, 3)
        head = play.named(batches[-1])
        install = Install(view, base, base, batches, head, head)
        play.disk.land(install, Random(view), may_be_garbage=False)
        play.crash()
        play.expect(play.head in (old, head), "neither the old log nor the new one is there")
