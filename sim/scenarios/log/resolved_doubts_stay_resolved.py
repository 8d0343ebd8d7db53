"""A doubt that a later view has resolved does not come back with the next opening (V-11)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(3)
    play.disk.rot_end()
    play.crash()
    play.enter(2)
    play.vouch(2, play.head)
    play.crash()
    play.expect(play.disk.opened.superblock.unknown is None, "the same garbage is in doubt again")
