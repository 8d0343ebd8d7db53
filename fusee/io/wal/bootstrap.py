"""Create a group from a standalone engine's log, and format its other members' directories.

    founded = found_group(device, members)              # the engine's directory becomes slot 0
    format_directory(other, new_member(founded, members, slot=1), now_us=0)

The other members start with empty logs, and a quorum of them could agree on an empty log. To
prevent that, they are formatted as uncertain about every batch of the initial log (L-3). They
cannot elect a primary without slot 0 until they hold its log.
"""

import msgspec

from fusee.base.errors import DirectoryRefused
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import SHARD_COUNT
from fusee.io.wal.files import NewGroup, load_superblock, save_superblock
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.superblock import BatchId, Checkpoint, Member, Role, UncertainOps
from fusee.vr.quorum import GROUP_SIZES
from fusee.vr.reconfig.members import FIRST_EPOCH
lazy from fusee.log.device import Device

NO_CHECKPOINT = Checkpoint()


class BootstrapPoint(msgspec.Struct, frozen=True):
    """The initial state that all members of a new group share."""

    group_id: bytes
    head: BatchId = BatchId()
    """The last batch of the group's initial log."""
    shard_count: int = SHARD_COUNT
    format_level: int = NEWEST_LEVEL


def create_group_from_log(
    device: Device,
    members: tuple[Member, ...],
    checkpoint: Checkpoint = NO_CHECKPOINT,
    format_level: int = NEWEST_LEVEL,
) -> BootstrapPoint:
    """Turn a standalone engine's directory into slot 0 of a group, in one superblock write.

    `checkpoint` describes its run store at the end of the log, and is empty if the log still begins
    with its first batch. `members[0]` must have the directory's incarnation. The engine must be
    closed, and cannot be opened standalone again.

    Raises `DirectoryRefused` or `AcknowledgedDataLost`, in which case nothing is changed.
    """
    _check(members)
    loaded = load_superblock(device)
    if loaded is None:
        raise DirectoryRefused("there is no superblock file, so this is not a Fusee directory.")
    stored, _ = loaded
    superblock = stored.superblock
    if members[0].incarnation != superblock.incarnation:
        raise DirectoryRefused("slot 0 of the member table names another directory than this one.")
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
            "the end of the log is in doubt, or the log was never opened. Open and close the"
            " engine once, then create the group."
        )
    if checkpoint.op != (end.op if superblock.base.op else 0):
        raise DirectoryRefused(
            f"the log begins after batch {superblock.base.op}, and the run store has not reached"
            f" the log's end, batch {end.op}. Open and close the engine once, then create the"
            " group."
        )
    # Start in the next view that slot 0 leads, so that the others need no election.
    view = (superblock.view // len(members) + 1) * len(members)
    founded = msgspec.structs.replace(
        superblock,
        slot=0,
        epoch=FIRST_EPOCH,
        members=members,
        view=view,
        # Replace the standalone savepoint, which no other member could confirm (C-1).
        checkpoint=checkpoint,
        format_level=format_level,
    )
    save_superblock(device, founded, stored)
    head = BatchId(end.op, end.hash)
    return BootstrapPoint(superblock.group_id, head, superblock.shard_count, format_level)


def new_member(founded: BootstrapPoint, members: tuple[Member, ...], slot: int) -> NewGroup:
    """Return the settings with which to format a member's directory."""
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
    """Return the settings with which to format the directory of a replacement or new member.

    `members` is the current table. The directory is a learner until the group commits its entry.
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
    assert len({member.incarnation for member in members}) == len(members), (
        "incarnations must be unique (L-1)"
    )
