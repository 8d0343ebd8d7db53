"""Check the replicas' messages and commits against their disks.

F-2 all replicas are founded with the same member table
L-1 no disk comes back under the identity of a lost one
J5  a committed batch is on the disks of a quorum of its epoch
J3  epochs, views and commit positions never go back

`sim/protocol/checkers.py` checks the rules for single messages: J4, J7, J13, M-2, N-7, N-8.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from fusee.log.batch import BatchKind, decode_batch
from fusee.log.superblock import BatchId
from fusee.vr.messages import Prepare, PrepareOk
from fusee.vr.reconfig.members import FIRST_EPOCH, table_after
from sim.cluster.foreign_directories import out_of_turn
from sim.protocol.checkers import Checkers
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.log.batch import Batch
    from fusee.log.superblock import Member
    from fusee.vr.messages import AnyMessage
    from fusee.vr.state import ReplicaState
    from sim.cluster.durable_state import DurableState
    from sim.cluster.machine import Machine
    from sim.cluster.process import ReplicaProcess


class MemberView(NamedTuple):
    """The view of a replica that the protocol's checkers need."""

    slot: int
    disk: DurableState
    state: ReplicaState


class PromiseChecker:
    """Checks every message and every committed batch."""

    def __init__(
        self,
        blame: Callable[[str], None],
        machines: Sequence[Machine],
        founders: tuple[Member, ...],
    ) -> None:
        self.tables = {FIRST_EPOCH: founders}
        """The members of each epoch that is decided."""
        self._blame = blame
        self._machines = machines
        self._checkers: Any = Checkers()
        self._disks: dict[bytes, DurableState] = {}
        """By incarnation. One that is lost stays: its acks may be on their way."""
        self._promised: dict[DurableState, tuple[int, int, int]] = {}
        self._decided_op: dict[ReplicaProcess, int] = {}

    def check_disk(self, machine: Machine) -> None:
        """See what the disk of a machine holds by now."""
        disk = machine.platters
        before = disk.superblock
        disk.refresh()
        superblock = disk.superblock
        if superblock is None or superblock is before:
            return
        epoch, members = superblock.epoch, superblock.members
        if epoch == FIRST_EPOCH and self.tables.setdefault(epoch, members) != members:
            self._blame(f"replica {machine.slot} is founded with other members (F-2)")
        # A copy never takes the place of the disk here: what it comes to hold decides nothing.
        is_known = self._disks.setdefault(superblock.incarnation, disk) is disk
        if not (is_known or machine.is_set_back):
            self._blame(f"replica {machine.slot} is back in the name of a disk that is lost (L-1)")
        now = epoch, superblock.view, superblock.log_view
        was, self._promised[disk] = self._promised.get(disk, now), now
        if any(one < earlier for one, earlier in zip(now, was, strict=True)):
            self._blame(
                f"replica {machine.slot} goes back from epoch and views {was} to {now} (J3)"
            )

    def said(self, process: ReplicaProcess, message: AnyMessage) -> None:
        """A replica sends a message."""
        if wrong := out_of_turn(process, message, self.tables):
            self._blame(wrong)
        try:
            if type(message) is PrepareOk:
                self._checkers.acknowledged(self._speaker(process), message)
            elif type(message) is Prepare:
                self._checkers.proposed(self._speaker(process), decode_batch(message.batch))
        except Violation as broken:
            self._blame(str(broken))

    def _speaker(self, process: ReplicaProcess) -> MemberView:
        machine = process.world
        self.check_disk(machine)
        return MemberView(machine.slot, machine.platters, process.node.node.replica.state)

    def knows(self, process: ReplicaProcess, decided_op: int) -> None:
        """A node tells its engine how far the log is decided."""
        if decided_op < self._decided_op.get(process, 0):
            self._blame(f"replica {process.world.slot} decides less than before (J3)")
        self._decided_op[process] = decided_op

    def decided(self, batch: Batch) -> None:
        """A replica is the first to call a batch decided."""
        for machine in self._machines:
            self.check_disk(machine)
        members, identity = self.tables[batch.epoch], BatchId(batch.op, batch.hash)
        disks = (self._disks.get(member.incarnation) for member in members)
        count = sum(disk is not None and disk.holds(identity) for disk in disks)
        if count <= len(members) // 2:
            self._blame(f"op {batch.op} is called decided, and is on {count} disks of members (J5)")
        if batch.kind == BatchKind.EPOCH:
            table = table_after(batch)
            self.tables[table.epoch] = table.members
