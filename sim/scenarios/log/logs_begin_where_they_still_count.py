"""A log is not trimmed to a segment that starts inside a replaced part (I-1, C-9)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(9)  # The second segment begins with one of these.
    play.enter(2)
    start = play.install(2, play.id_at(3), 5)
    play.vouch(2, start)
    play.keep(play.head.op)
    play.crash()
    play.write(30)
    play.keep(play.head.op)
    play.expect(play.disk.base_op > 0, "nothing was trimmed")
