"""Damage does not bring back the end of an interrupted write that a later view dropped (S-25)."""

from __future__ import annotations

from random import Random

from fusee.base.ids import OpNumber
from fusee.base.limits import BLOCK_SIZE
from fusee.log.batch import build_batch
from fusee.log.segment import DATA_START, segment_name
from fusee.vr.ready import Write
from sim.harness.replica_log import ReplicaLogHarness
from sim.protocol.disk import GROUP


def play(play: ReplicaLogHarness) -> None:
    play.write(7)  # The last one begins the second segment.
    name, start = segment_name(2), DATA_START + BLOCK_SIZE
    long = build_batch(GROUP, 1, 0, OpNumber(8), play.head.hash, 0, 8, [(0, bytes(5 * BLOCK_SIZE))])
    dropped = (long, *play.batches(play.named(long), 3))
    # Only the last two batches of that write reach the disk.
    other = play.disk.clone(Random(0))
    other.boot()
    other.apply(Write(dropped, 0, 7))
    play.crash()
    rest = start + 7 * BLOCK_SIZE
    play.disk.platters.names[name].put(rest, other.platters.names[name].held(rest, 2 * BLOCK_SIZE))
    play.crash()
    play.vouch(1, play.head)
    play.write(5)
    play.vouch(2, play.head)

    opened = play.open_damaged(name, *range(3, 10), 12, 13)  # All but those two batches.

    found = {entry.hash for entry in opened.tail.after(7)}
    play.expect(not found & {batch.hash for batch in dropped}, "a dropped batch is in the log")
