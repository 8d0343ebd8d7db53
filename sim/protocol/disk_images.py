"""Checks for disks with real bytes: trial openings of copies, and superblock repair.

A crash tests a disk only at the drawn crash points. A trial opening tests it at any other moment,
while the member continues undisturbed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.limits import UNIT_SIZE
from fusee.io.wal.files import read_copies
from fusee.log import superblock as sb
from fusee.testing.world.device import SimDevice
from fusee.testing.world.seeds import stream
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.testing.world.disk import Disk
    from sim.protocol.logged_disk import LoggedDisk
    from sim.protocol.world import World

EVERY_NS: Final = 20_000_000
TRIED: Final = 0.08
"""So many of the looks are trials: some three in a seed."""
DAMAGED_MAX: Final = 2


class DiskImageChecker:
    """Checks the disks of a world in turn, during the fault phase."""

    def __init__(self, world: World, disks: Sequence[LoggedDisk], seed: int) -> None:
        self._world = world
        self._disks = disks
        self._random = stream(seed, "platters")

    def start(self) -> None:
        """Look after a while."""
        self._world.later(1 + int(self._random.expovariate(1 / EVERY_NS)), self._tick)

    def _tick(self) -> None:
        world, random = self._world, self._random
        if world.is_peace:
            return
        self.start()
        member = random.choice(world.members)
        disk = self._disks[member.slot]
        if member.is_up:
            check_superblock(disk.platters, member.slot)
        elif world.plan.rot and not _bad_copies(disk.platters):
            self._damage(disk.platters)
        if random.random() < TRIED:
            trial = disk.clone(random)
            trial.boot()
            trial.replica_state(member.slot, world.plan.members, world.plan.limits)
            world.counters["trials"] += 1

    def _damage(self, platters: Disk) -> None:
        """Only a member that is down: beside a damaged copy, an update that is cut off may leave
        no two alike."""
        random = self._random
        for copy in random.sample(range(sb.COPY_COUNT), random.randint(1, DAMAGED_MAX)):
            unit = sb.copy_offset(copy) // UNIT_SIZE
            if random.random() < 0.5:
                platters.garble(sb.FILE, unit, random)
            else:
                platters.make_unreadable(sb.FILE, unit)
        self._world.counters["fault:superblock"] += 1
        self._world.marks.hit("rot:superblock")


def check_superblock(platters: Disk, slot: int) -> None:
    """Between two duties of a member that is up, all four copies are whole and alike."""
    if bad := _bad_copies(platters):
        raise Violation(f"member {slot} is up, and copies {bad} of its superblock are not repaired")


def _bad_copies(platters: Disk) -> list[int]:
    copies = read_copies(SimDevice(platters))
    return sb.not_as_written(copies, sb.choose(copies))
