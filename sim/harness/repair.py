"""A harness in which the real logs of members are damaged while the members are down.

    play.garble(slot, 2, 3)          fill the blocks of batches 2 to 3 with garbage
    play.remove_segments(slot)       leave only the superblock

Every opening is checked by the rules of `sim.protocol.repairable_disk`.
"""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

from fusee.base.limits import BLOCK_SIZE
from fusee.log.segment import DATA_START, segment_number
from sim.harness.checkpoint import CheckpointHarness
from sim.log_damage import damage_blocks
from sim.protocol.repairable_disk import RepairableDisk

if TYPE_CHECKING:
    from fusee.testing.world.disk import Disk


class RepairHarness(CheckpointHarness):
    """Three members with real logs, which keep no committed batches in memory."""

    def make_disk(self, slot: int) -> RepairableDisk:
        """Return a disk with a log."""
        plan = self.plan
        return RepairableDisk(slot, plan.members, plan.kept, Random(slot), upkeep=0.0)

    def disk(self, slot: int) -> RepairableDisk:
        """Return the disk of a member."""
        disk = self.members[slot].disk
        assert isinstance(disk, RepairableDisk)
        return disk

    def garble(
        self, slot: int, first_op: int, last_op: int, *, margin: int = 0, step: int = 1
    ) -> None:
        """Crash a member, and corrupt the blocks of some batches plus `margin` on either side."""
        self.crash(slot)
        disk = self.disk(slot)
        places = [disk.place_of(op) for op in range(first_op, last_op + 1, step)]

        def do(platters: Disk) -> None:
            for name, offset in places:
                start = max(DATA_START, offset - margin * BLOCK_SIZE)
                count = (offset - start) // BLOCK_SIZE + 1 + margin
                damage_blocks(platters, name, start, count, Random(0))

        disk.damage(do)

    def remove_segments(self, slot: int, count: int | None = None) -> None:
        """Crash a member, and remove its first `count` segments, or all."""
        self.crash(slot)

        def do(platters: Disk) -> None:
            for name in sorted(filter(segment_number, platters.names))[:count]:
                del platters.names[name]

        self.disk(slot).damage(do)

    def start_all(self) -> None:
        """Start every member that is down."""
        for member in self.members:
            if not member.is_up:
                member.start()
