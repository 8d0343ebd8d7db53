"""After a repaired batch is appended, the log's last batch can still be identified (S-15)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(4)
    batch = play.disk.frames[1].batch
    play.disk.rot(2)
    play.crash()
    play.repair(batch)
    play.disk.damage_header(4)
    play.crash()
    play.expect(
        play.disk.opened.tail.head_op == 4, "the log's last batch can no longer be identified"
    )
