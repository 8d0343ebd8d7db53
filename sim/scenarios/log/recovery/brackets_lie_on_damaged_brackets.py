"""A bracket whose start is lost is applied to the right log, even if that is damaged (S-19)."""

from __future__ import annotations

from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(3)
    for view, kept_op in ((1, 1), (2, 3)):
        play.enter(view)
        play.vouch(view, play.install(view, play.id_at(kept_op), 2))
    play.write()
    play.disk.rot(2)
    play.disk.damage_note_before(4)
    play.crash()
    play.expect(play.disk.opened.tail.head_op == 6, "the log in force is not the one read back")
