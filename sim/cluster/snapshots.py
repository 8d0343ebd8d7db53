"""Snapshots of a machine's disk, and whether the other replicas could detect their restoration.

A restored disk can be detected only if others remember more than it holds (docs/run/cluster.md). So
a snapshot is restored only in that case, as in `sim/protocol/restored_disk.py`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.log.superblock import MemberWatermark, Superblock
    from sim.cluster.machine import Machine


class Snapshot:
    """A copy of the disk of a running replica, without its writes in flight."""

    def __init__(self, machine: Machine) -> None:
        superblock = _superblock_of(machine)
        assert superblock is not None, "a blank disk is not worth a copy"
        self._superblock = superblock
        self._disks_lost = machine.disks_lost
        self._machine = machine
        self._disk = (machine.own_disk or machine.disk).clone()
        self._platters = machine.platters.clone()
        self._written = dict(machine.written)
        self._stores = machine.blank_stores()
        self._stores.set_back(machine.stores)

    @property
    def is_of_a_lost_disk(self) -> bool:
        """Whether its member is no more: nobody remembers that one, or lets it in (L-2)."""
        return self._disks_lost < self._machine.disks_lost

    def would_be_noticed(self) -> bool:
        """Whether whoever it meets knows better, also after a loss of power."""
        machine, incarnation = self._machine, self._superblock.incarnation
        others = [_superblock_of(one) for one in machine.witness.machines if one is not machine]
        return all(
            other is not None
            and any(row.incarnation == incarnation and self._lacks(row) for row in other.remembered)
            for other in others
        )

    def _lacks(self, said: MemberWatermark) -> bool:
        own = self._superblock
        # It denies nothing that it is in doubt about, and an opening may add the next batch (S-11).
        last_op = max(len(self._platters.frames) + 1, own.unknown.last_op if own.unknown else 0)
        return (
            said.boot > own.boot_count
            or said.view > own.view + 1  # As far as it may go on its own.
            or (said.log_view, said.op) > (own.view, last_op)
        )

    def restore(self) -> None:
        """Let the machine die, and come back on this."""
        machine = self._machine
        machine.crash()
        machine.mount_own()
        machine.disk.set_back(self._disk)
        machine.platters, machine.stores = self._platters, self._stores
        machine.written = self._written
        machine.is_set_back = True


def _superblock_of(machine: Machine) -> Superblock | None:
    machine.witness.promises.check_disk(machine)
    return machine.platters.superblock
