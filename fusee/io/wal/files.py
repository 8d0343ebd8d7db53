"""The files of a log directory: making, loading and saving them on a device.

Each procedure here is an order of writes that a crash may cut anywhere; its docstring says
what the next open then finds.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, TypeVar

import msgspec

from fusee.base.errors import DirectoryRefused, StorageFull
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import BLOCK_SIZE, MIB, SHARD_COUNT, STORAGE_RESERVE_BYTES
from fusee.log import superblock as sb
from fusee.log.device import NoSpace
from fusee.log.recovery.read_window import raise_unless_disk_error, read_blocks
from fusee.log.segment import (
    DATA_START,
    HEADER_COPIES,
    BadSegment,
    SegmentHeader,
    SegmentSizes,
    choose_header,
    encode_header,
    fill,
    make_header,
    segment_name,
    segment_number,
    spare_name,
    spare_number,
)
from fusee.log.superblock import (
    Checkpoint,
    LogBase,
    Member,
    Origin,
    Role,
    Superblock,
    SuperblockVersion,
    UncertainOps,
)

if TYPE_CHECKING:
    from collections.abc import Generator, Iterable

    from fusee.log.device import Device
    from fusee.log.segment_writer import SegmentPlan

    Saving = Generator[tuple[int, bytes], None, "T"]
    """Offset and content of one copy after another, each of them to be durable before the next."""

T = TypeVar("T")
_SEQ_BEFORE_FIRST = 1
"""local_seq of the fill of the first segment; 0 stays unused, so that no tag is all zeros."""
_STORE = re.compile(r"runs(-[0-9]+)?\.db")
"""A run store, whose floor is above this one; see `store.places`."""


class NewGroup(msgspec.Struct, frozen=True):
    """What a new directory is formatted as."""

    group_id: bytes
    incarnation: bytes
    slot: int = 0
    role: Role = Role.VOTER
    shard_count: int = SHARD_COUNT
    epoch: int = 0
    members: tuple[Member, ...] = ()
    outside: tuple[Member, ...] = ()
    unknown: UncertainOps | None = None
    """What a new member of a group that has a log cannot speak about."""
    origin: Origin | None = None
    format_level: int = NEWEST_LEVEL
    begins_at: Checkpoint = Checkpoint()
    """What the run store has that lies there already: the log begins behind it."""


def is_storage_low(device: Device) -> bool:
    """Whether starts should be refused for want of space."""
    return device.free_bytes() < STORAGE_RESERVE_BYTES


# ---------------------------------------------------------------- superblock


def read_copies(device: Device) -> list[bytes | None]:
    """Return the four copies of the superblock, None for one that cannot be read.

    Raises OSError where the file cannot be opened now, which proves no damage.
    """
    copies: list[bytes | None] = []
    for copy in range(sb.COPY_COUNT):
        try:
            copies.append(device.read(sb.FILE, sb.copy_offset(copy), BLOCK_SIZE))
        except OSError as error:
            raise_unless_disk_error(error)
            copies.append(None)
    return copies


def read_superblock(device: Device) -> Superblock | None:
    """Return the superblock and repair nothing: that is for who opens the log, and tells of it.

    None if there is no file.
    """
    return None if device.size(sb.FILE) < 0 else sb.choose(read_copies(device)).superblock


def load_superblock(device: Device) -> tuple[SuperblockVersion, list[int]] | None:
    """Return the superblock and which copies were damaged or lost; None if there is no file.

    Bad copies are rewritten before anything else happens, unreadable ones first, so that a
    repair never destroys the quorum it repairs from.
    """
    if device.size(sb.FILE) < 0:
        return None
    copies = read_copies(device)
    stored = sb.choose(copies)
    repaired = sb.repair_order(copies, stored)
    if repaired:
        _write_here(device, _copies(device, stored, repaired))
    return stored, [copy for copy in repaired if not _left_behind(copies[copy], copy, stored)]


def _left_behind(block: bytes | None, copy: int, stored: SuperblockVersion) -> bool:
    """Whether a copy is of the update before or after: its process was killed in between."""
    found = sb.decode_copy(block, copy)
    return isinstance(found, SuperblockVersion) and abs(found.sequence - stored.sequence) == 1


def _copies(device: Device, stored: SuperblockVersion, copies: Iterable[int]) -> Saving[int]:
    """Yield copies to be written one after another; return how many of all four read back well.

    One that does not is written once more. A disk that only says it has written a copy would
    leave the next update too few of them to survive its own crash.
    """
    bad = list(copies)
    for _ in range(2):
        for copy in bad:
            # Not through the device's buffer: a frame may be in flight from there.
            yield sb.copy_offset(copy), sb.encode_copy(stored, copy)
        bad = sb.not_as_written(read_copies(device), stored)
        if not bad:
            break
    return sb.COPY_COUNT - len(bad)


def saving(
    device: Device, superblock: Superblock, before: SuperblockVersion
) -> Saving[SuperblockVersion]:
    """Yield what is to be written for the successor of `before`, and return it.

    One copy after another: at every moment two copies agree on the old or the new one. Raises
    OSError unless enough copies read back well, and then nobody may act on either.
    """
    stored = sb.store(superblock, before)
    verified = yield from _copies(device, stored, range(sb.COPY_COUNT))
    if verified < sb.WRITE_QUORUM:
        raise OSError(f"superblock: only {verified} of {sb.COPY_COUNT} copies read back as written")
    return stored


def _write_here(device: Device, steps: Saving[T]) -> T:
    while True:
        try:
            offset, data = next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        device.write(sb.FILE, offset, data)


def save_superblock(
    device: Device, superblock: Superblock, before: SuperblockVersion
) -> SuperblockVersion:
    """Write the successor of `before` here and now; see `saving`."""
    return _write_here(device, saving(device, superblock, before))


# ---------------------------------------------------------------- formatting


def check_blank(device: Device, *, has_store: bool = False) -> None:
    """Raise `DirectoryRefused` where the superblock of a log is lost.

    A format makes the superblock first, so log files without one always mean that. So does a run
    store, but for one that was put there for a log that begins behind it.
    """
    files = device.files()
    leftover = [
        name for name in files if segment_number(name) is not None or spare_number(name) is not None
    ]
    if leftover:
        raise DirectoryRefused(
            f"{leftover[0]}: there are log files but no superblock. A log is never used, or"
            " formatted over, without it. Restore the directory from a backup, or choose an"
            " empty one."
        )
    stores = [] if has_store else [name for name in files if _STORE.fullmatch(name)]
    if stores:
        raise DirectoryRefused(
            f"{stores[0]}: there is a run store, and no log: that is lost. A new one would know"
            " nothing of its runs, and begin them again. Restore the whole directory from a backup,"
            " or choose an empty one."
        )


def format_directory(device: Device, new: NewGroup, *, now_us: int) -> SuperblockVersion:
    """Make a new superblock. The first segment follows in `ensure_first_segment`.

    Time will never be before `now_us` here: a member must not take that from its own clock.
    """
    begin = new.begins_at
    check_blank(device, has_store=begin.op > 0)
    superblock = Superblock(
        group_id=new.group_id,
        incarnation=new.incarnation,
        base=LogBase(1, DATA_START, begin.op, begin.hash, _SEQ_BEFORE_FIRST),
        slot=new.slot,
        role=new.role,
        shard_count=new.shard_count,
        epoch=new.epoch,
        members=new.members,
        outside=new.outside,
        unknown=new.unknown,
        checkpoint=begin,
        origin=new.origin,
        format_level=new.format_level,
        seq_floor=_SEQ_BEFORE_FIRST + 1,
        ts_us=max(now_us, begin.ts_us),
    )
    stored = sb.store(superblock, None)
    gap = bytes(sb.COPY_DISTANCE - BLOCK_SIZE)
    device.create(
        sb.FILE, (part for i in range(sb.COPY_COUNT) for part in (sb.encode_copy(stored, i), gap))
    )
    return stored


def ensure_first_segment(device: Device, superblock: Superblock, sizes: SegmentSizes) -> None:
    """Finish a format that a crash cut short: before the first boot there may be no segment."""
    base = superblock.base
    if superblock.boot_count or device.size(segment_name(base.segment)) >= 0:
        return
    header = make_header(
        number=base.segment,
        size_bytes=sizes.of(base.segment),
        first_seq=_SEQ_BEFORE_FIRST + 1,
        group_id=superblock.group_id,
        incarnation=superblock.incarnation,
    )
    device.create(header.file, fill(header))


# ---------------------------------------------------------------- segments


def make_segment(device: Device, preparation: SegmentPlan) -> None:
    """Carry out a preparation; may run on any thread.

    The name of a segment appears last, so a crash leaves at most a spare with the header of
    either life. Raises `StorageFull`, and the log is as it was.
    """
    header = preparation.header
    needed_bytes = preparation.needed_bytes
    if needed_bytes and device.free_bytes() < needed_bytes + MIB:
        raise _storage_full(preparation, "the file system does not have them")
    try:
        if not preparation.spare:
            device.create(header.file, fill(header))
            return
        if preparation.is_refilled:
            device.create(preparation.spare, fill(header))
        else:
            device.write(preparation.spare, 0, encode_header(header))
    except NoSpace as error:  # Others were faster, or a quota ends before the disk does.
        raise _storage_full(preparation, str(error)) from error
    device.rename(preparation.spare, header.file)


def _storage_full(preparation: SegmentPlan, why: str) -> StorageFull:
    return StorageFull(
        f"{preparation.header.file}: the next log segment needs {preparation.needed_bytes // MIB}"
        f" MiB: {why}. Free space; nothing was lost."
    )


def retire_segment(device: Device, number: int) -> None:
    """Turn a segment that is no longer needed into a spare; the base is saved already."""
    device.rename(segment_name(number), spare_name(number))


def load_spares(device: Device, superblock: Superblock) -> dict[str, SegmentHeader | None]:
    """Return the spares, None for a header that cannot be used, and finish cut-off trims.

    Every header is looked at before a file is renamed: what is refused stays as it was.
    """
    names = list(device.files())
    retired = [
        number
        for name in names
        if (number := segment_number(name)) is not None and number < superblock.base.segment
    ]
    found = {
        name: header_of(device, name, superblock)
        for name in names
        if spare_number(name) is not None
    }
    for number in retired:
        found[spare_name(number)] = header_of(device, segment_name(number), superblock)
    for number in retired:
        retire_segment(device, number)
    return found


def header_of(device: Device, name: str, superblock: Superblock) -> SegmentHeader | None:
    """Return the header of a segment or spare of this log, None for one that cannot be used."""
    blocks: list[bytes | None] = [
        read_blocks(device.read, name, copy * BLOCK_SIZE, BLOCK_SIZE)
        for copy in range(HEADER_COPIES)
    ]
    try:
        header = choose_header(blocks)
    except BadSegment:
        return None
    is_ours = (header.group_id, header.incarnation) == (
        superblock.group_id,
        superblock.incarnation,
    )
    if not is_ours or device.size(name) != header.size_bytes:
        return None
    if header.first_seq > superblock.seq_floor:
        # Every boot starts above whatever an earlier one gave to a file.
        raise sb.SuperblockRefused(
            sb.SuperblockFault.OUTDATED,
            f"{name}: it was made ready in a later boot than the superblock knows. The superblock"
            " is older than the log. Restore this directory from a backup, or replace the replica.",
        )
    return header
