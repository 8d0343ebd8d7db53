"""S-14: a batch that cannot be read keeps its place, and so does all behind it."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(5)
    play.disk.rot(3)
    play.crash()
    play.expect(play.disk.opened.tail.head_op == 5, "what lies behind the damage is gone")
