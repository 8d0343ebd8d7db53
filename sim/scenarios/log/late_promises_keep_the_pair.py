"""A superblock write requested during a bracket does not restore the old log view (I-3, S-16)."""

from __future__ import annotations

from fusee.vr.messages import NOTHING
from fusee.vr.ready import Save
from sim.harness.replica_log import ReplicaLogHarness


def play(play: ReplicaLogHarness) -> None:
    play.write(2)
    play.enter(2)
    play.install(2, play.id_at(1), 3)
    play.disk.apply(Save(3, 0, NOTHING, None))
    play.crash()
    play.expect(play.disk.opened.superblock.log_view == 2, "a log is under the view of another")
