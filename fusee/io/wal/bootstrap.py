"""Founding a group on the log of a lone engine, and the directories of its other members.

    founded = found_group(device, members)              # the engine's directory becomes slot 0
    format_directory(other, new_member(founded, members, slot=1), now_us=0)

The others begin with nothing, and a quorum of them would soon agree on that. So they are made
in doubt about every batch that the group was founded with (L-3): they elect nobody without
slot 0, until they hold its log.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.errors import DirectoryRefused
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import SHARD_COUNT
from fusee.io.wal.files import NewGroup, load_superblock, save_superblock
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.superblock import BatchId, Checkpoint, Member, Role, UncertainOps
from fusee.vr.quorum import GROUP_SIZES
from fusee.vr.reconfig.members import FIRST_EPOCH

if TYPE_CHECKING:
    from fusee.log.device import Device

NO_CHECKPOINT = Checkpoint()


class BootstrapPoint(msgspec.Struct, frozen=True):
    """What the members of a group have in common when it begins."""

    group_id: bytes
    head: BatchId = BatchId()
    """The last batch of the log that the group was founded with."""
    shard_count: int = SHARD_COUNT
    format_level: int = NEWEST_LEVEL


def found_group(
    device: Device,
    members: tuple[Member, ...],
    checkpoint: Checkpoint = NO_CHECKPOINT,
    format_level: int = NEWEST_LEVEL,
) -> BootstrapPoint:
    """Make the directory of a lone engine that of slot 0, in one write of its superblock.

    `checkpoint` is its run store at the end of the log; none where the log reaches back to its
    first batch. `members[0]` has the directory's incarnation. Raises `DirectoryRefused` or
    `AcknowledgedDataLost`, and nothing is changed then. The engine must be closed, and can not
    be opened alone again.
    """
    _check(members)
    loaded = load_superblock(device)
    if loaded is None:
        raise DirectoryRefused("superblock: there is none; this is not a Fusee directory.")
    stored, _ = loaded
    superblock = stored.superblock
    if members[0].incarnation != superblock.incarnation:
        raise DirectoryRefused("slot 0 of the member table is another directory than this one.")
    if format_level < superblock.format_level:
        raise DirectoryRefused(
            f"its log is at format level {superblock.format_level}, and the group would be at level"
            f" {format_level}. Upgrade Fusee on every replica, and where this command runs"
        )
    scan = LogScan(device.read, device.files(), superblock)
    for _ in scan.batches():
        pass
    end = scan.confirm(device.read)
    if superblock.boot_count == 0 or not end.is_certain or superblock.unknown is not None:
        raise DirectoryRefused(
            "the end of the log is in doubt, or it was never opened. Open and close the engine"
            " once, then found the group."
        )
    if checkpoint.op != (end.op if superblock.base.op else 0):
        raise DirectoryRefused(
            f"the log begins behind batch {superblock.base.op}, and the run store beside it was not"
            f" brought to its end, batch {end.op}. Open and close the engine once, then found the"
            " group."
        )
    # The first view that slot 0 leads: it tells the others, and they need not find out.
    view = (superblock.view // len(members) + 1) * len(members)
    founded = msgspec.structs.replace(
        superblock,
        slot=0,
        epoch=FIRST_EPOCH,
        members=members,
        view=view,
        # What a lone engine has there is a savepoint, which no other member could confirm (C-1).
        checkpoint=checkpoint,
        format_level=format_level,
    )
    save_superblock(device, founded, stored)
    head = BatchId(end.op, end.hash)
    return BootstrapPoint(superblock.group_id, head, superblock.shard_count, format_level)


def new_member(founded: BootstrapPoint, members: tuple[Member, ...], slot: int) -> NewGroup:
    """Return what a member's directory is formatted as."""
    _check(members)
    return NewGroup(
        group_id=founded.group_id,
        incarnation=members[slot].incarnation,
        slot=slot,
        shard_count=founded.shard_count,
        format_level=founded.format_level,
        epoch=FIRST_EPOCH,
        members=members,
        unknown=UncertainOps(1, 0, founded.head.op) if founded.head.op else None,
    )


def new_learner(
    group: BootstrapPoint, epoch: int, members: tuple[Member, ...], own: Member
) -> NewGroup:
    """Return what the directory is formatted as that is to take over a slot, or a new one.

    `members` are those of the present epoch. It is none of them until the group has decided so.
    """
    assert all(own.incarnation != member.incarnation for member in members)
    return NewGroup(
        group_id=group.group_id,
        incarnation=own.incarnation,
        slot=own.slot,
        role=Role.LEARNER,
        shard_count=group.shard_count,
        format_level=group.format_level,
        epoch=epoch,
        members=members,
        outside=(own,),
    )


def _check(members: tuple[Member, ...]) -> None:
    if len(members) not in GROUP_SIZES:
        raise ValueError(f"a group has one, three or five members, not {len(members)}")
    assert [member.slot for member in members] == list(range(len(members)))
    assert len({member.incarnation for member in members}) == len(members), "drawn for each (L-1)"
