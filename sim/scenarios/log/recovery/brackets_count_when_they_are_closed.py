"""A replacement log is not in force until its bracket is closed (I-1)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(3)
    play.enter(1)
    base = play.id_at(1)
    play.stage(base, base, play.batches(base, 4))
    play.crash()
    play.expect(play.head.op == 3, "staged batches took the place of the log")
