"""A replica whose last three batches are corrupt denies none of them, even after restarts.

See S-20.
"""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(5)
    play.disk.rot_end(3)
    for _ in range(2):
        play.crash()
        doubt = play.disk.opened.superblock.unknown
        play.expect(doubt is not None and doubt.last_op == 5, "an acknowledged batch is denied")
