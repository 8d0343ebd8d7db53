"""Lose power during the repair of a superblock, on a copy of the disk.

At random, this needs bad copies, a crash in one of two calls and a write that leaves garbage, all
in one opening. That happens in fewer than one seed in three thousand.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import DirectoryRefused
from fusee.io.wal.files import load_superblock
from fusee.log import superblock as sb
from fusee.testing.world.device import PowerLost, SimDevice
from sim.byte.world import Violation
from sim.checkers.recovery_oracle import copies_held

if TYPE_CHECKING:
    from random import Random

    from sim.byte.world import World


def cut_repair(world: World, random: Random) -> None:
    """Raise `Violation` if a repair that is cut off costs a good copy of the newest superblock."""
    sequence = world.written.sequence_max
    before = copies_held(world.disk, world.written, sequence)
    if world.plan.is_beyond or not sb.OPEN_QUORUM <= before < sb.COPY_COUNT:
        return
    disk = world.disk.clone()
    device = SimDevice(disk, garbage=1.0)
    device.crash_after(random.randrange(sb.COPY_COUNT - before), random)
    try:
        load_superblock(device)
    except DirectoryRefused:
        return  # Whether that is right is asked of the opening that follows.
    except PowerLost:
        world.marks.hit("crash:in-repair")
    after = copies_held(disk, world.written, sequence)
    if after < before:
        raise Violation(
            f"a repair of the superblock was cut off: of {before} copies {after} are left"
        )
