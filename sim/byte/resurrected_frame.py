"""Bring back a dropped frame in place of the one that overwrote it, on a copy of the disk.

This is done only if another frame follows directly, because the scan needs that frame to detect it
(S-18).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.testing.world.device import SimDevice
from sim.byte.submitter import HeldSubmitter
from sim.byte.world import Violation
from sim.checkers.recovery_oracle import forecast

if TYPE_CHECKING:
    from sim.byte.world import World


def bring_back(world: World) -> None:
    """Raise `Violation` if the log opens with it."""
    old = world.given_up
    if old is None or world.plan.is_beyond or not world.written.frames:
        return
    last = world.written.frames[-1]
    if not last.is_done or (last.segment, last.offset) != (old.segment, old.offset + len(old.data)):
        return
    world.given_up = None
    disk = world.disk.clone()
    file = next(file for file in disk.names.values() if file.number == last.file)
    if forecast(disk, world.written).op_min < world.acked_op or last.damaged_units(file):
        return
    file.put(old.offset, old.data)
    device = SimDevice(disk)
    try:
        world.open_on(device, HeldSubmitter(device), [])
    except AcknowledgedDataLost, DirectoryRefused:
        return
    raise Violation(f"a frame that was written over came back at byte {old.offset}, and counts")
