"""A gap that ends in the middle of an older view's complete write needs no rebuild (S-25)."""

from __future__ import annotations

from fusee.log.segment import segment_name
from fusee.vr.ready import Write
from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(1)
    play.disk.apply(Write(play.batches(play.head, 4), 0, 1))
    play.write(1)
    play.vouch(1, play.head)

    opened = play.open_damaged(segment_name(1), 3, 4)  # Batches 2 and 3.

    play.expect(not opened.rebuilt_for, f"the log is rebuilt: {opened.rebuilt_for}")
    play.expect([one.op for one in opened.tail.damaged()] == [2, 3], "other batches are damaged")
    play.expect(opened.tail.head == play.head, "the log ends elsewhere")
