"""A group that was founded on a standalone log can trim it at one of its seals (C-4, L-3)."""

from __future__ import annotations

from random import Random

from fusee.io.wal.bootstrap import create_group_from_log
from fusee.testing.world.device import SimDevice
from fusee.testing.world.disk import Disk
from sim.harness.replica_log import ReplicaLogHarness
from sim.protocol.logged_disk import LoggedDisk
from sim.protocol.peer_numbers import member_table
from sim.scenarios.vr.groups_are_founded_on_a_log import write_alone

FIRST_SEGMENT = 6
"""So many batches fill it."""


class FoundedPlay(ReplicaLogHarness):
    """Slot 0, whose directory was that of a lone engine."""

    def __init__(self) -> None:
        super().__init__()
        platters, table = Disk(), member_table(3)
        device = SimDevice(platters)
        write_alone(device, table[0].incarnation, sealed_op=FIRST_SEGMENT)
        create_group_from_log(device, table)
        self.disk = LoggedDisk(0, 3, 1_000, Random(0), upkeep=0.0, platters=platters)


def play(play: FoundedPlay) -> None:
    play.keep(FIRST_SEGMENT)
    play.expect(play.disk.base_op == FIRST_SEGMENT, "the log does not begin at the seal")
    play.crash()
