"""A group that starts as a standalone engine with finished and open runs.

    standalone ──clean close──> three replicas wait ──fusee cluster init --from──> a group

No faults occur while the engine is standalone, which the full level covers. After that any fault
may occur, except the loss of a disk before the group has a primary.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.io.wal.files import NewGroup, format_directory, read_superblock
from fusee.testing.world.device import SimDevice
from fusee.testing.world.scheduler import START_US
from fusee.testing.world.world import WorldWatcher
from fusee.vr.reconfig.members import FIRST_EPOCH
from sim.checkers.facts import batch_of
from sim.protocol.disk import GROUP

if TYPE_CHECKING:
    from random import Random

    from fusee.testing.world.process import Process
    from sim.cluster.fault_plan import ClusterFaults
    from sim.cluster.group import SimCluster

GROWTH: Final = "growth"
GROWTH_MARKS: Final = ("growth:by-log", "growth:by-store", "growth:runs-open", "init:again")
SHARE: Final = 0.3
"""Of the seeds that can have it."""
ALONE_S: Final = (0.02, 0.3, 1.0)
LOOK_S: Final = 0.005


def draw_growth(
    random: Random,
    without: frozenset[str],
    oftener: float,
    weather: ClusterFaults,
    group: SimCluster,
) -> Growth | None:
    """Let a seed begin alone, or not. The only copy is on a sound disk, and a founder needs all."""
    is_possible = weather.sick != 0 and weather.away_s is None and GROWTH not in without
    is_drawn = is_possible and random.random() < SHARE * oftener
    return Growth(group, random.choice(ALONE_S)) if is_drawn else None


class Growth(WorldWatcher):
    """Observes the first machine while it is standalone, when durable means committed."""

    def __init__(self, group: SimCluster, alone_s: float) -> None:
        """Take back the founding of a group that has not begun."""
        self._group = group
        self._alone_s = alone_s
        first = self._first = group.machines[0]
        for machine in group.machines:
            machine.disk.wipe()
        del group.witness.promises.tables[FIRST_EPOCH]
        lone = NewGroup(group_id=GROUP, incarnation=first.members[0].incarnation)
        format_directory(SimDevice(first.disk), lone, now_us=START_US)
        first.is_alone, first.watcher = True, self

    async def live_alone(self) -> None:
        """Let it work, close it, and set an operator to found the group."""
        first, group = self._first, self._group
        process = await first.serving()
        await first.sleep(self._alone_s)
        process.close()
        while first.is_alone:
            await first.sleep(LOOK_S)
        superblock = read_superblock(SimDevice(first.disk))
        assert superblock is not None
        first.marks.hit("growth:by-store" if superblock.base.op else "growth:by-log")
        if process.engine.runtime.core.table.open_count:
            first.marks.hit("growth:runs-open")
        group.operator.found()

    def on_boot(self, process: Process) -> None:
        """What it writes is on the disk of a member later."""
        process.device.watcher = self._first.platters

    def on_durable(self, process: Process, file: str, offset: int, data: bytes) -> None:
        """One disk is its quorum."""
        if (batch := batch_of(file, offset, data)) is not None:
            self._group.witness.learn(batch)

    def on_end(self, process: Process) -> None:
        """Its next life is that of a replica."""
        self._first.is_alone, self._first.watcher = False, self._group.witness
