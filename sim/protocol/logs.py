"""Compare the logs of all members at three moments.

    a batch is committed   a quorum of disks holds it, in logs of that view or a later one (J5)
    a view starts          its log holds everything that was committed before (J2)
    a log is installed     it agrees with every other log of its log view (J6)

Without these checks, a mistake would show only if further faults turned it into data loss. Batches
are chained, so logs that agree at an op agree before it, and one comparison per disk is enough.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr.quorum import quorum_size
from sim.protocol.violation import Violation

if TYPE_CHECKING:
    from fusee.log.superblock import BatchId
    from fusee.vr.reconfig.members import MemberTable
    from sim.protocol.disk import MemberDisk
    from sim.protocol.member import Member


class LogChecker:
    """Checks the disks directly, without trusting any replica's bookkeeping."""

    def __init__(self) -> None:
        self._members: dict[int, Member] = {}
        self._tables: dict[int, MemberTable] = {}
        self._decided: dict[tuple[int, int], BatchId] = {}
        """Epoch and view -> the last batch that was first known to be decided there."""

    def add_member(self, member: Member) -> None:
        """Know a member and its table from now on. J3: an epoch has one table."""
        self._members[member.slot] = member
        table = member.state.table
        known = self._tables.setdefault(table.epoch, table)
        if (known.members, known.start) != (table.members, table.start):
            raise Violation(f"member {member.slot} has another table for epoch {table.epoch} (M-9)")

    def decided(self, member: Member, batch: BatchId, excused: set[int]) -> None:
        """J5: a member is the first to know of a decision. `excused` disks were set back."""
        state = member.state
        self._decided[state.epoch, state.view] = batch
        # The batch that ends an epoch takes its member into the next one at once.
        table = self._tables[state.epoch - (batch.op <= state.table.start.op)]
        voters = {row.incarnation for row in table.members}
        # A disk that was never looked at is one of a group that is being founded on a log.
        lacking = [
            one.slot
            for one in self._members.values()
            if one.disk.incarnation in voters
            and not (one.slot in excused or _counts(one.disk, batch, state.log_view))
        ]
        if len(voters) - len(lacking) < quorum_size(len(voters)):
            raise Violation(
                f"member {member.slot} decides op {batch.op}, and the disks of {lacking} lack it"
                " (J5)"
            )

    def begun(self, primary: Member) -> None:
        """J2: a view begins. One that begins late need not have what later ones have decided."""
        state, disk = primary.state, primary.disk
        for began, batch in self._decided.items():
            is_due = began <= (state.epoch, state.view) and batch.op > disk.base_op
            if is_due and not disk.names(batch):
                raise Violation(
                    f"member {primary.slot} begins view {state.view} without op {batch.op}, which"
                    f" was decided in view {began[1]} (J2)"
                )

    def installed(self, member: Member) -> None:
        """J6: a member has made the log of a view its own."""
        state, disk = member.state, member.disk
        if len(disk.frames) != state.head_op or disk.id_at(state.head_op).hash != state.head_hash:
            raise Violation(
                f"member {member.slot} takes up the log of view {state.log_view}, and its disk has"
                " another (I-1)"
            )
        for other in self._members.values():
            if other.disk.log_view_in_force != state.log_view:
                continue
            op = min(len(disk.frames), len(other.disk.frames))
            mine, theirs = disk.id_at(op).hash, other.disk.id_at(op).hash
            if mine and theirs and mine != theirs:  # Before a checkpoint they may be unknown.
                raise Violation(
                    f"op {op}: the logs of members {member.slot} and {other.slot} differ, and both"
                    f" are of view {state.log_view} (J6)"
                )


def _counts(disk: MemberDisk, batch: BatchId, log_view: int) -> bool:
    """Whether a disk would keep a view change from dropping a batch; damage since its ack may."""
    return disk.log_view >= log_view and (disk.names(batch) or disk.doubts(batch.op))
