"""The old log stays intact until the last frame of its replacement is written (I-1)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(4)
    play.enter(1)
    base = play.id_at(1)
    play.stage(base, base, play.batches(base, 2))
    lookup = play.disk.opened.log._lookup()
    whole = [op for op in range(1, 5) if lookup.batch(op) is not None]
    play.expect(whole == [1, 2, 3, 4], f"only {whole} are left of the log in force")
