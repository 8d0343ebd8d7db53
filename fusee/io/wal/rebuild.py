"""Replace a member's damaged log with a new one that holds all that is left of it (S-23).

    reserve local_seqs -> write new segments -> superblock names them -> set the old files aside

The new log uses nothing but ordinary frames. A run of damaged batches begins with a block of
zeros, which the scan reads as it reads any damage (S-14). Until the superblock names the new
segments, the old log is in force and unchanged, so a crash makes the next open start over.
"""

from itertools import count
from typing import Final

import msgspec

from fusee.base.checksum import NO_HASH, hash128
from fusee.base.errors import DirectoryRefused, StorageFull
from fusee.base.limits import BLOCK_SIZE, MIB
from fusee.io.wal.files import save_superblock
from fusee.log.batch import BadBatch, Batch, decode_batch
from fusee.log.boot import SEQ_GAP
from fusee.log.bracket import BracketNote, bracket_gen
from fusee.log.device import Device, NoSpace
from fusee.log.frame import FrameKind, encode_frame_into
from fusee.log.recovery.chain import frame_at
from fusee.log.recovery.read_window import ReadWindow
from fusee.log.recovery.replica_scan import MemberBarred
from fusee.log.recovery.salvage import OldSegment, SalvagedBatch, SalvagedLog, salvage
from fusee.log.recovery.standalone_scan import load_header
from fusee.log.replica_writer import NewFrame, batch_frame, begin_frame, seal_frame
from fusee.log.segment import (
    DATA_START,
    SegmentHeader,
    SegmentSizes,
    damaged_name,
    fill,
    make_header,
    segment_name,
    segment_number,
)
from fusee.log.superblock import BatchId, LogBase, Superblock, SuperblockVersion, UncertainOps

_LOST_FRAME: Final = hash128(b"lost frame")
"""Stands for the hash of the frame that a block of zeros takes the place of."""


def rebuild_log(
    device: Device, stored: SuperblockVersion, superblock: Superblock, sizes: SegmentSizes
) -> SuperblockVersion:
    """Rebuild the log, and return the superblock that names the new one.

    `superblock` is that of `stored`, with the run store's newest checkpoint. Raises
    `DirectoryRefused` or `StorageFull`, and the old log is still in force then.
    """
    old = _old_segments(device, superblock, sizes)
    # One number stays unused, so that no scan takes a new segment for part of the old log.
    first_number = old[-1].header.number + 2
    leftovers = _leftovers(device, superblock, first_number - 1)
    salvaged = salvage(device.read, old, superblock)

    # The lost frames used at most one local_seq per block. The new log needs at most three per
    # block, and the next boot must begin above those, also if this one does not finish.
    blocks = sum(segment.header.size_bytes for segment in old) // BLOCK_SIZE
    first_seq = max(superblock.seq_floor, superblock.base.local_seq) + blocks + SEQ_GAP
    superblock = msgspec.structs.replace(superblock, seq_floor=first_seq + 3 * blocks + SEQ_GAP)
    reserved = msgspec.structs.replace(stored.superblock, seq_floor=superblock.seq_floor)
    stored = save_superblock(device, reserved, stored)

    # Each replaces the one before. Under a segment's name, it would make the next open refuse.
    for name in leftovers:
        device.rename(name, damaged_name(1))
    writer = _RebuildWriter(device, superblock, sizes, first_number, first_seq)
    _write_log(device, writer, salvaged, superblock)

    base = superblock.base
    rebuilt = msgspec.structs.replace(
        superblock,
        base=LogBase(
            first_number, DATA_START, base.op, base.hash, first_seq - 1, NO_HASH, superblock.log_gen
        ),
        segment_max=writer.header.number,
        unknown=_doubt(salvaged, superblock),
    )
    stored = save_superblock(device, rebuilt, stored)
    names = [segment.header.file for segment in old if device.size(segment.header.file) >= 0]
    for number, name in enumerate(names, 1):
        device.rename(name, damaged_name(number))
    return stored


def _old_segments(device: Device, superblock: Superblock, sizes: SegmentSizes) -> list[OldSegment]:
    """Return every segment that the log can have used, whether its file is there or not."""
    segments: list[OldSegment] = []
    for number in count(superblock.base.segment):
        size_bytes = device.size(segment_name(number))
        if size_bytes < 0 and number > max(superblock.segment_max, superblock.base.segment):
            break
        header = load_header(device.read, number, superblock) if size_bytes >= 0 else None
        size_bytes = max(size_bytes // BLOCK_SIZE * BLOCK_SIZE, sizes.largest(number))
        stand_in = SegmentHeader(number, 0, size_bytes, 1, 0, b"", b"")
        segments.append(OldSegment(header or stand_in, has_header=header is not None))
    return segments


def _leftovers(device: Device, superblock: Superblock, after_number: int) -> list[str]:
    """Return the segments of a rebuild that a crash cut off.

    Any other segment that far ahead shows that the superblock is an old copy (S-5).
    """
    names: list[str] = []
    for name in device.files():
        number = segment_number(name)
        if number is not None and number > after_number:
            header = load_header(device.read, number, superblock)
            if header is not None and header.first_seq > superblock.seq_floor:
                raise MemberBarred(
                    f"{name}: the superblock does not know this segment, so it is older than the"
                    " log. Nothing was changed. Replace the replica."
                )
            names.append(name)
    return names


def _doubt(salvaged: SalvagedLog, superblock: Superblock) -> UncertainOps | None:
    """Return the ops behind the new head that this member may have acknowledged (S-11, S-22)."""
    earlier = superblock.unknown
    last_op = max(salvaged.doubt_op, 0 if earlier is None else earlier.last_op)
    op = salvaged.head.op + 1
    if last_op < op:
        return None
    return UncertainOps(op, superblock.log_view, last_op if last_op > op else 0)


def _write_log(
    device: Device, writer: _RebuildWriter, salvaged: SalvagedLog, superblock: Superblock
) -> None:
    log_gen, view = superblock.log_gen, superblock.log_view
    head, written_op = salvaged.head, superblock.base.op
    for survivor in salvaged.batches:
        writer.add_gap(range(written_op + 1, survivor.op))
        writer.add(batch_frame(_read_again(device, survivor), log_gen, view))
        written_op = survivor.op
    writer.add_gap(range(written_op + 1, head.op + 1))
    for survivor in salvaged.candidates:
        # A bracket that is never closed keeps a batch on the disk, outside of the log (H-11).
        note = BracketNote(BatchId(survivor.op - 1, survivor.prev), head, log_gen=log_gen)
        void_gen = bracket_gen(writer.next_seq)
        writer.add(begin_frame(note, void_gen, view))
        writer.add(batch_frame(_read_again(device, survivor), void_gen, view))
    writer.add(seal_frame(head, log_gen, view))
    writer.flush()


def _read_again(device: Device, survivor: SalvagedBatch) -> Batch:
    window = ReadWindow(device.read, survivor.segment, survivor.size_bytes)
    window.file_key = survivor.file_key
    found = frame_at(window, survivor.offset)
    try:
        batch = None if found is None else decode_batch(found[1])
    except BadBatch:
        batch = None
    if batch is None or batch.hash != survivor.hash:
        raise DirectoryRefused(
            f"{window.file}, byte {survivor.offset}: the disk returned other bytes when it was read"
            " again. The log was not changed. Check the disk, its connection and the memory of"
            " this machine, then open again."
        )
    return batch


class _RebuildWriter:
    """Fills one new segment after another in memory, and creates each file in one step."""

    def __init__(
        self, device: Device, superblock: Superblock, sizes: SegmentSizes, number: int, seq: int
    ) -> None:
        self._device = device
        self._superblock = superblock
        self._sizes = sizes
        self._prev_local = NO_HASH
        self.next_seq = seq
        self._begin(number)

    def _begin(self, number: int) -> None:
        self.header = make_header(
            number=number,
            size_bytes=self._sizes.of(number),
            first_seq=self.next_seq,
            group_id=self._superblock.group_id,
            incarnation=self._superblock.incarnation,
        )
        self._image = memoryview(bytearray().join(fill(self.header)))
        self._offset = DATA_START

    def _reserve(self, size_bytes: int) -> int:
        """Return the offset of the next frame, in the next segment if it does not fit this one."""
        if self._offset + size_bytes > self.header.size_bytes:
            self.flush()
            self._begin(self.header.number + 1)
        self._offset += size_bytes
        return self._offset - size_bytes

    def add(self, frame: NewFrame) -> None:
        """Append a frame. All earlier frames will be durable before any scan reads it."""
        offset = self._reserve(frame.size_bytes)
        self._prev_local = encode_frame_into(
            self._image[offset : offset + frame.size_bytes],
            offset,
            self.header.file_key,
            kind=frame.kind,
            boot_count=self._superblock.boot_count,
            local_seq=self.next_seq,
            log_gen=frame.log_gen,
            accept_view=frame.accept_view,
            durable_op=frame.op - (frame.kind == FrameKind.BATCH),
            op=frame.op,
            prev_local=self._prev_local,
            body_hash=frame.body_hash,
            body=frame.body,
        )
        self.next_seq += 1

    def add_gap(self, ops: range) -> None:
        """Append one block for each damaged op, because a later doubt counts blocks (S-20).

        The first block reads as damage; an unwritten one would read as the end (S-9). The others
        are seals that name no batch, so that a scan never has to search far.
        """
        if not ops:
            return
        offset = self._reserve(BLOCK_SIZE)
        self._image[offset : offset + BLOCK_SIZE] = bytes(BLOCK_SIZE)
        self._prev_local = _LOST_FRAME
        self.next_seq += 1
        superblock = self._superblock
        for op in ops[1:]:
            self.add(seal_frame(BatchId(op), superblock.log_gen, superblock.log_view))

    def flush(self) -> None:
        """Create the file of the current segment."""
        image, file = self._image, self.header.file
        try:
            self._device.create(file, (image[at : at + MIB] for at in range(0, len(image), MIB)))
        except NoSpace as error:
            raise StorageFull(
                f"{file}: rebuilding the damaged log needs as much free space as the log takes:"
                f" {error}. Free space and start the replica again; nothing was lost."
            ) from error
