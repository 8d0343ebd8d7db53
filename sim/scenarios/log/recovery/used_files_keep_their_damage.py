"""A log that ends at old damage in a recycled segment is in doubt (S-9)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(24)
    play.disk.make_unreadable(10)
    play.keep(24)
    doubts = 0
    for _ in range(20):
        play.write()
        play.crash()
        doubts += play.disk.unknown is not None
    play.expect(doubts == 1, f"{doubts} ends were in doubt, and one lay before the damage")
