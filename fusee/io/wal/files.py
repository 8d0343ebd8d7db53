"""Create, load and save the superblock and the segment files of a log directory.

A crash may interrupt each sequence of writes at any point. The docstrings say what the next open
then finds.
"""

import re
from collections.abc import Generator, Iterable

import msgspec

from fusee.base.advice import RESTORE_OR_REPLACE
from fusee.base.errors import DirectoryRefused, StorageFull
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import BLOCK_SIZE, MIB, SHARD_COUNT, STORAGE_RESERVE_BYTES
from fusee.log import superblock as sb
from fusee.log.device import Device, NoSpace
from fusee.log.recovery.read_window import raise_unless_disk_error, read_blocks
from fusee.log.segment import (
    DATA_START,
    HEADER_COPIES,
    BadSegment,
    Fill,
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
lazy from fusee.log.segment_writer import SegmentPlan

type Saving[T] = Generator[tuple[int, bytes], None, T]
"""Yields the offset and content of each copy. Each must be durable before the next."""

_SEQ_BEFORE_FIRST = 1
"""The local_seq of the first segment's fill. 0 is unused, so that no tag is all zeros."""
_STORE = re.compile(r"runs(-[0-9]+)?\.db")
"""The file name of a run store. This layer cannot import it from `fusee.store.location`."""


class NewGroup(msgspec.Struct, frozen=True):
    """The settings with which a new directory is formatted."""

    group_id: bytes
    incarnation: bytes
    slot: int = 0
    role: Role = Role.VOTER
    shard_count: int = SHARD_COUNT
    epoch: int = 0
    members: tuple[Member, ...] = ()
    outside: tuple[Member, ...] = ()
    unknown: UncertainOps | None = None
    """The ops that existed before this member, about which it must not testify in a view change."""
    origin: Origin | None = None
    format_level: int = NEWEST_LEVEL
    begins_at: Checkpoint = Checkpoint()
    """The position of a run store that is already in the directory. The log begins after it."""


def is_storage_low(device: Device) -> bool:
    """Return whether free space is so low that new starts should be refused."""
    return device.free_bytes() < STORAGE_RESERVE_BYTES


# ---------------------------------------------------------------- superblock


def read_copies(device: Device) -> list[bytes | None]:
    """Return the four copies of the superblock, with None for an unreadable one.

    Raises OSError if the file cannot be opened at the moment, which does not prove damage.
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
    """Return the superblock, or None if there is no file.

    Bad copies are left for the code that opens the log, which repairs and reports them.
    """
    return None if device.size(sb.FILE) < 0 else sb.choose(read_copies(device)).superblock


def load_superblock(device: Device) -> tuple[SuperblockVersion, list[int]] | None:
    """Return the superblock and the copies that were damaged or lost, or None without a file.

    Bad copies are rewritten before anything else happens, unreadable ones first, so that a repair
    never destroys the quorum it repairs from.
    """
    if device.size(sb.FILE) < 0:
        return None
    copies = read_copies(device)
    stored = sb.choose(copies)
    repaired = sb.repair_order(copies, stored)
    if repaired:
        _write_here(device, copy_writes(device, stored, repaired))
    return stored, sb.damaged_copies(copies, stored)


def copy_writes(device: Device, stored: SuperblockVersion, copies: Iterable[int]) -> Saving[int]:
    """Yield the writes of some copies, and return how many of all four read back correctly.

    A copy that reads back wrong is written once more. Otherwise a lost write could leave too few
    good copies to survive a crash during the next update.
    """
    bad = list(copies)
    for _ in range(2):
        for copy in bad:
            # Do not use the device's buffer, which may hold a frame in flight.
            yield sb.copy_offset(copy), sb.encode_copy(stored, copy)
        bad = sb.not_as_written(read_copies(device), stored)
        if not bad:
            break
    return sb.COPY_COUNT - len(bad)


def superblock_writes(
    device: Device, superblock: Superblock, before: SuperblockVersion
) -> Saving[SuperblockVersion]:
    """Yield the writes that replace the superblock `before`, and return the new version.

    The copies are written in turn, so two of them always agree on the old or the new version.
    Raises OSError if too few read back correctly. The caller must then rely on neither version.
    """
    stored = sb.store(superblock, before)
    verified = yield from copy_writes(device, stored, range(sb.COPY_COUNT))
    if verified < sb.WRITE_QUORUM:
        raise OSError(f"superblock: only {verified} of {sb.COPY_COUNT} copies read back as written")
    return stored


def _write_here[T](device: Device, steps: Saving[T]) -> T:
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
    """Replace the superblock `before` synchronously. See `superblock_writes`."""
    return _write_here(device, superblock_writes(device, superblock, before))


# ---------------------------------------------------------------- formatting


def check_blank(device: Device, *, has_store: bool = False) -> None:
    """Raise `DirectoryRefused` if the directory has data but has lost its superblock.

    Formatting writes the superblock first, so log files without one prove that it was lost. So does
    a run store, unless `has_store` says that the new log is to continue it.
    """
    files = device.files()
    leftover = [
        name for name in files if segment_number(name) is not None or spare_number(name) is not None
    ]
    if leftover:
        raise DirectoryRefused(
            f"{leftover[0]}: there are log files but no superblock, so the log can be neither used"
            f" nor overwritten. For a new engine, choose an empty directory. {RESTORE_OR_REPLACE}"
        )
    stores = [] if has_store else [name for name in files if _STORE.fullmatch(name)]
    if stores:
        raise DirectoryRefused(
            f"{stores[0]}: there is a run store, but its log is lost. A new log would not know"
            " these runs and would start them again. For a new engine, choose an empty directory."
            f" {RESTORE_OR_REPLACE}"
        )


def format_directory(device: Device, new: NewGroup, *, now_us: int) -> SuperblockVersion:
    """Write a new superblock. `ensure_first_segment` creates the first segment later.

    The log's time never goes below `now_us`, so a group member must not pass its own clock.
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
    """Create the first segment if the directory was formatted but has never been opened."""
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


def make_segment(device: Device, preparation: SegmentPlan, fill: Fill = fill) -> None:
    """Create a segment, or recycle a spare, as the plan says. May run on any thread.

    The segment gets its name last, so a crash leaves at most a spare with the old or the new
    header. Raises `StorageFull`, in which case the log is unchanged.
    """
    header = preparation.header
    needed_bytes = preparation.needed_bytes
    if needed_bytes and device.free_bytes() < needed_bytes + MIB:
        raise _storage_full(preparation, "the file system has too little free space")
    try:
        if not preparation.spare:
            device.create(header.file, fill(header))
            return
        if preparation.is_refilled:
            device.create(preparation.spare, fill(header))
        else:
            device.write(preparation.spare, 0, encode_header(header))
    except NoSpace as error:  # Another process took the space, or a quota was reached.
        raise _storage_full(preparation, str(error)) from error
    device.rename(preparation.spare, header.file)


def _storage_full(preparation: SegmentPlan, why: str) -> StorageFull:
    return StorageFull(
        f"{preparation.header.file}: the next log segment needs {preparation.needed_bytes // MIB}"
        f" MiB: {why}. Free space; nothing was lost."
    )


def retire_segment(device: Device, number: int) -> None:
    """Turn an obsolete segment into a spare. The log's new base must be saved already."""
    device.rename(segment_name(number), spare_name(number))


def load_spares(device: Device, superblock: Superblock) -> dict[str, SegmentHeader | None]:
    """Finish any interrupted trim, and return each spare's header, or None if it is unusable.

    All headers are checked before any file is renamed, so a refused directory stays unchanged.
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
    """Return the header of a segment or spare of this log, or None if it is unusable."""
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
        # Each boot saves a seq_floor above every local_seq that an earlier boot gave to a file.
        raise sb.SuperblockRefused(
            sb.SuperblockFault.OUTDATED,
            f"{name}: this file was prepared in a later boot than the superblock records. The"
            f" superblock is older than the log. {RESTORE_OR_REPLACE}",
        )
    return header
