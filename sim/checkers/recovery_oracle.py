"""The recovery oracle, which predicts the result of the next opening of a directory.

It compares what was written with what the disk holds now, byte for byte, without using the recovery
code. Call `forecast` before the opening; `sim.checkers.reopen_result` then compares the
prediction with the result.

    must_refuse     opening would lose acknowledged data, or put it at risk
    may_refuse      there is damage, and Fusee cannot know whether it matters
    neither         the log must open

The rules for a standalone log (docs/internals/log.md), where k is the first batch of the chain that
is not intact:

    a later intact envelope, or the superblock, says that k was durable   -> must refuse
    otherwise the log may end before k, but must report this if k was acknowledged
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from fusee.base.limits import BLOCK_SIZE, UNIT_SIZE
from fusee.log import superblock as sb
from fusee.log.boot import SEQ_GAP
from fusee.log.segment import HEADER_COPIES, segment_number
from sim.checkers.written_frames import HEADER_BYTES

if TYPE_CHECKING:
    from fusee.log.superblock import LogBase, Superblock, SuperblockVersion
    from fusee.testing.world.disk import Disk, File
    from sim.checkers.written_frames import WriteHistory, WrittenFrame


@dataclass(frozen=True, slots=True)
class Forecast:
    """The allowed results of an opening. An empty string means that there is no such reason."""

    must_refuse: str = ""
    may_refuse: str = ""
    op_min: int = 0
    """The recovered log must reach at least this op."""
    dropped_to: int = 0
    """Acknowledged batches up to this op may be dropped, if the opening reports it."""
    may_drop_silently: bool = False
    """The disk lost the write of the last frame, so the frame looks as if it was never written."""
    must_be_certain: bool = False
    """Nothing is damaged, so the end of the log must not be in doubt."""
    stored: SuperblockVersion | None = None


def forecast(disk: Disk, written: WriteHistory) -> Forecast:
    """Predict the allowed results of opening this disk."""
    stored, doubt = _superblock(disk, written)
    if stored is None:
        return Forecast(must_refuse=doubt)
    files, refusal = _segments(disk, stored)
    if refusal:
        return Forecast(must_refuse=refusal, stored=stored)
    must, may = _headers(files, written)
    if must:
        return Forecast(must_refuse=must, stored=stored)
    may = may or doubt or _spares(disk, written, stored)
    frames = [frame for frame in written.frames if frame.segment in files]
    base = stored.superblock.base.segment
    for frame in written.frames:
        if frame.is_done and frame.segment >= base and frame.segment not in files:
            return Forecast(must_refuse=f"segment {frame.segment} is gone, and it held frames")
    remains = [frame for frame in written.remains if frame.segment in files]
    return _chain(files, frames, remains, stored, may, is_sound=not disk.has_damage())


# ---------------------------------------------------------------- superblock


def copies_held(disk: Disk, written: WriteHistory, sequence: int) -> int:
    """Return how many intact copies of one superblock update are on the disk."""
    return sum(stored.sequence == sequence for stored in _sound_copies(disk, written))


def _sound_copies(disk: Disk, written: WriteHistory) -> list[SuperblockVersion]:
    file = disk.names.get(sb.FILE)
    sound: list[SuperblockVersion] = []
    if file is None:
        return sound
    for index in range(sb.COPY_COUNT):
        offset = sb.copy_offset(index)
        meant_for, stored = written.copies.get(file.held(offset, BLOCK_SIZE), (-1, None))
        # A copy that was misdirected into another copy's position does not count.
        if stored is not None and meant_for == index and file.can_read(offset, BLOCK_SIZE):
            sound.append(stored)
    return sound


def _superblock(disk: Disk, written: WriteHistory) -> tuple[SuperblockVersion | None, str]:
    """Return the superblock that an opening must use, and a reason to refuse, if there is one."""
    if sb.FILE not in disk.names:
        return None, "the superblock is gone"
    sound = _sound_copies(disk, written)
    checksums = [stored.checksum for stored in sound]
    agreed = [stored for stored in sound if checksums.count(stored.checksum) >= sb.OPEN_QUORUM]
    if not agreed:
        return None, "no two copies of the superblock agree"
    newest = max(agreed, key=lambda stored: stored.sequence)
    if any(stored.sequence > newest.sequence + 1 for stored in sound):
        return None, "a copy of the superblock is newer than the ones that agree"
    for stored in sound:
        line = (stored, newest) if stored.sequence > newest.sequence else (newest, stored)
        step = line[0].sequence - line[1].sequence
        if (step == 0 and stored != newest) or (step == 1 and line[0].parent != line[1].checksum):
            return newest, "copies of the superblock are of different lines of updates"
    return newest, ""


# ---------------------------------------------------------------- segments


def _segments(disk: Disk, stored: SuperblockVersion) -> tuple[dict[int, File], str]:
    """Return the segments from the base on, or why one is missing."""
    base = stored.superblock.base.segment
    files = {
        number: file
        for name, file in disk.names.items()
        if (number := segment_number(name)) is not None and number >= base
    }
    if not files and stored.superblock.boot_count == 0:
        return files, ""  # A crash interrupted the formatting, and the opening finishes it.
    newest = max([base, stored.superblock.segment_max, *files])
    for number in range(base, newest + 1):
        if number not in files:
            return files, f"segment {number} is gone"
    return files, ""


def _headers(files: dict[int, File], written: WriteHistory) -> tuple[str, str]:
    """Return why the segment headers must cause a refusal, and why they may."""
    may = ""
    for number, file in files.items():
        known = written.headers.get(file.number)
        if known is None:
            return f"segment {number} is a file of another directory", ""
        sound = [
            block
            for block in range(HEADER_COPIES)
            if file.held(block * BLOCK_SIZE, HEADER_BYTES) in known
            and file.can_read(block * BLOCK_SIZE, BLOCK_SIZE)
        ]
        mine = [frame for frame in written.frames if frame.segment == number and frame.is_done]
        if sound and len(file.image) == written.sizes[file.number]:
            continue
        what = "both headers" if not sound else "the end"
        if mine and (not sound or mine[-1].offset + len(mine[-1].data) > len(file.image)):
            return f"{what} of segment {number} is damaged, and it holds frames", ""
        may = f"{what} of segment {number} is damaged"
    return "", may


def _spares(disk: Disk, written: WriteHistory, stored: SuperblockVersion) -> str:
    """Return a reason if a spare or segment is from a later boot than the superblock knows."""
    newest = stored.superblock.seq_floor + SEQ_GAP
    for name, file in disk.names.items():
        first_seq = written.first_seqs.get(file.number, 0)
        if first_seq > newest or (first_seq == newest and segment_number(name) is not None):
            return f"{name} is newer than the superblock"
    return ""


# ---------------------------------------------------------------- frames


def _chain(
    files: dict[int, File],
    frames: list[WrittenFrame],
    remains: list[WrittenFrame],
    stored: SuperblockVersion,
    may: str,
    *,
    is_sound: bool,
) -> Forecast:
    """Follow the chain to the first damaged frame, and look for proof that it was durable."""
    superblock = stored.superblock
    if _is_newer(frames, superblock, files):
        return Forecast(must_refuse="the superblock is older than the log", stored=stored)
    if _is_newer(remains, superblock, files):
        may = may or "the superblock is older than what a dead boot left"
    head = superblock.base.op
    done_op = max((frame.batch_op for frame in frames if frame.is_done), default=head)
    broken = len(frames)
    for index, frame in enumerate(frames):
        if _is_damaged(frame, files):
            broken = index
            break
        head = max(head, frame.batch_op)
    witness = _witness(frames[broken + 1 :], files, head + 1)
    if broken < len(frames) and frames[broken].is_done:
        seq = frames[broken].envelope.local_seq
        after = [frame for frame in remains if frame.envelope.local_seq > seq]
        witness = witness or _witness(after, files, head + 1)
    vouched_op = max(superblock.vouch.op, superblock.checkpoint.op)
    if vouched_op > head:
        witness = witness or f"the superblock vouches for op {vouched_op}"
    if superblock.unknown is None:
        witness = witness or _next_batch(frames[broken:], files, head + 1)
    witness = witness or _after_seal(frames[broken:], files, head + 1, superblock.boot_count)
    if witness:
        return Forecast(must_refuse=f"op {head + 1} is damaged, and {witness}", stored=stored)
    return Forecast(
        # A frame left by an earlier boot was true then, but its op may have been reused since.
        may_refuse=may
        or _witness(remains, files, head + 1)
        or _left_behind(frames, broken, remains, files, superblock.base, head + 1)
        or _unreadable_behind(files, frames, broken, superblock.base),
        op_min=min(head, done_op) if broken == len(frames) else head,
        dropped_to=done_op,
        may_drop_silently=broken < len(frames) and _looks_unwritten(frames[broken], files),
        must_be_certain=is_sound,
        stored=stored,
    )


def _is_newer(frames: list[WrittenFrame], superblock: Superblock, files: dict[int, File]) -> bool:
    """Whether a frame is of a boot or view that the superblock does not know."""
    return any(
        (
            frame.envelope.boot_count > superblock.boot_count
            or frame.envelope.accept_view > superblock.log_view
        )
        and frame.has_envelope(files[frame.segment])
        for frame in frames
    )


def _is_damaged(frame: WrittenFrame, files: dict[int, File]) -> bool:
    file = files[frame.segment]
    return frame.file != file.number or bool(frame.damaged_units(file))


def _looks_unwritten(frame: WrittenFrame, files: dict[int, File]) -> bool:
    return frame.looks_unwritten(files[frame.segment])


def _witness(later: list[WrittenFrame], files: dict[int, File], op: int) -> str:
    for frame in later:
        durable_op = max(frame.envelope.durable_op, frame.done_op)
        if durable_op >= op and frame.has_envelope(files[frame.segment]):
            return f"the frame in segment {frame.segment} at {frame.offset} is a witness"
    return ""


def _next_batch(rest: list[WrittenFrame], files: dict[int, File], op: int) -> str:
    """Return the location of the next batch if it is intact and only damaged seals precede it.

    If the first seal looks unwritten, only a batch of the newest boot counts: see `_after_seal`.
    """
    if not rest or rest[0].batch_op or _looks_unwritten(rest[0], files):
        return ""
    return _whole_batch(rest, rest[0].segment, files, op)


def _after_seal(rest: list[WrittenFrame], files: dict[int, File], op: int, boot_count: int) -> str:
    """Return the location of the next batch if the newest boot wrote it after a missing seal."""
    for frame in rest[1:]:
        is_next = frame.batch_op == op and frame.envelope.boot_count == boot_count
        follows_batch = frame.envelope.durable_op == op - 1 > 0
        if is_next and follows_batch and frame.has_envelope(files[frame.segment]):
            return f"the batch in segment {frame.segment} at {frame.offset} follows a missing seal"
    return ""


def _left_behind(
    frames: list[WrittenFrame],
    broken: int,
    remains: list[WrittenFrame],
    files: dict[int, File],
    base: LogBase,
    op: int,
) -> str:
    """Return the location of an earlier boot's batch that could be mistaken for the next one.

    This applies only after damage that could have been either a batch or a seal.
    """
    segment, place = _end_of(frames[:broken], base)
    if broken < len(frames):
        frame = frames[broken]
        segment = frame.segment
        # The previous content proves that it is older only if its tag was intact too.
        if frame.batch_op and frame.has_envelope(files[segment]):
            return ""
    elif segment not in files or not files[segment].has_damage(place, BLOCK_SIZE):
        return ""
    return _whole_batch([*frames[broken:], *remains], segment, files, op)


def _whole_batch(frames: list[WrittenFrame], segment: int, files: dict[int, File], op: int) -> str:
    for frame in frames:
        # In another segment, it looks like a batch that did not fit at the damaged position.
        is_here = frame.segment == segment and frame.batch_op == op
        if is_here and frame.has_envelope(files[segment]):
            return f"the next batch lies whole in segment {segment} at {frame.offset}"
    return ""


def _end_of(frames: list[WrittenFrame], base: LogBase) -> tuple[int, int]:
    """Return the segment and offset where the intact frames end.

    The next frame may not have fitted there; only the writer knew.
    """
    if not frames:
        return base.segment, base.offset
    return frames[-1].segment, frames[-1].offset + len(frames[-1].data)


def _unreadable_behind(
    files: dict[int, File], frames: list[WrittenFrame], broken: int, base: LogBase
) -> str:
    """Return the location of an unreadable unit after the intact frames, if there is one."""
    segment, block = _end_of(frames[:broken], base)
    for number, file in sorted(files.items()):
        for unit in sorted(file.unreadable):
            if (number, unit * UNIT_SIZE) >= (segment, block):
                return f"unit {unit} of segment {number} cannot be read"
    return ""
