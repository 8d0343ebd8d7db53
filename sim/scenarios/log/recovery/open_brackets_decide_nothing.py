"""The commit position in an unclosed bracket does not apply to the old log (S-17)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(4)
    play.enter(1)
    play.decided_op = 6
    base = play.id_at(1)
    play.stage(base, base, play.batches(base, 6))
    play.crash()
    play.expect(play.disk.opened.commit_op == 0, "an uncommitted batch is treated as committed")
