"""Follow the chain of frames: check whether the frame at an offset continues it.

This is the fast path of the recovery scan, and later reads use it too. It only answers yes or no.
`fusee.log.recovery.damage` does the slower work of finding out why a frame is missing.
"""

import msgspec

from fusee.base.advice import RESTORE_OR_REPLACE
from fusee.base.limits import BLOCK_SIZE
from fusee.log.batch import BadBatch, Batch, decode_batch
from fusee.log.frame import (
    BadFrame,
    Envelope,
    FrameKind,
    decode_envelope,
    expected_tags,
    frame_bytes,
    join_body,
    split_units,
)
from fusee.log.segment import DATA_START
from fusee.log.superblock import LogBase, Superblock, SuperblockFault, SuperblockRefused
from fusee.log.tags import BLOCK
lazy from fusee.log.bracket import begins_write
lazy from fusee.log.recovery.read_window import ReadWindow


class Chain:
    """The last accepted frame and batch, which the next frame must continue.

    Frames on this disk are linked by `prev_local`, `local_seq` and `boot_count` (S-2). Batches are
    linked by `hash`.
    """

    __slots__ = (
        "boot_count",
        "boot_count_max",
        "group_id",
        "hash",
        "is_of_group",
        "local_seq",
        "op",
        "prev_local",
        "ts_us",
        "view",
        "view_max",
        "witnessed_op",
    )

    def __init__(self, base: LogBase, superblock: Superblock, boot_count: int = 0) -> None:
        self.op = base.op
        self.hash = base.hash
        self.view = 0
        self.ts_us = 0
        self.local_seq = base.local_seq
        self.prev_local = base.prev_local
        self.boot_count = boot_count
        self.witnessed_op = 0
        self.boot_count_max = superblock.boot_count
        self.is_of_group = superblock.is_of_group
        # A group member writes a view's log before it saves that view as its log view (I-2).
        self.view_max = superblock.view if self.is_of_group else superblock.log_view
        self.group_id = superblock.group_id

    def is_continued_by(self, envelope: Envelope) -> bool:
        """Return whether the frame was written directly after the last accepted one.

        Within one boot, local_seq increases by one. A later boot starts above all earlier values.
        """
        if envelope.prev_local != self.prev_local or envelope.boot_count > self.boot_count_max:
            return False
        if envelope.boot_count == self.boot_count:
            return envelope.local_seq == self.local_seq + 1
        return envelope.boot_count > self.boot_count and envelope.local_seq > self.local_seq

    def is_contradicted_by(self, envelope: Envelope, offset: int) -> bool:
        """Return whether the next frame on disk is of a later boot and names another predecessor.

        That proves that the disk lost a write (S-18). The first frame of a segment is exempt,
        because its predecessor may be anywhere in the previous segment.
        """
        is_later = envelope.boot_count > self.boot_count and envelope.local_seq > self.local_seq
        follows_another = offset > DATA_START and envelope.prev_local != self.prev_local
        return is_later and follows_another and begins_write(envelope)

    def accept(self, envelope: Envelope, batch: Batch | None) -> None:
        """Move on to a frame that continues the chain."""
        if batch is not None:
            self.op = batch.op
            self.hash = batch.hash
            self.view = batch.view
            self.ts_us = batch.ts_us
        self.local_seq = envelope.local_seq
        self.prev_local = envelope.hash
        self.boot_count = envelope.boot_count
        self.witnessed_op = envelope.durable_op


class ChainedFrame(msgspec.Struct, frozen=True, gc=False):
    """A frame that continues the chain; a seal has no batch."""

    envelope: Envelope
    batch: Batch | None
    size_bytes: int


def frame_at(window: ReadWindow, offset: int) -> tuple[Envelope, bytes, int] | None:
    """Return the envelope, body and size of the frame at `offset`, or None if it is not intact.

    This checks the envelope's hash and the tag of every unit, but not the body's hash.
    """
    if offset + BLOCK_SIZE > window.size_bytes:
        return None
    units = BLOCK.unpack_from(window.get(offset, BLOCK_SIZE))
    try:
        envelope = decode_envelope(units[0])
    except BadFrame:
        return None
    size_bytes = frame_bytes(envelope.body_bytes)
    if offset + size_bytes > window.size_bytes:
        return None
    if size_bytes == BLOCK_SIZE:
        contents, tags = list(units[::2]), list(units[1::2])
    else:
        contents, tags = split_units(window.get(offset, size_bytes))
    block_count = size_bytes // BLOCK_SIZE
    if tags != expected_tags(offset, block_count, envelope.local_seq, window.file_key):
        return None
    return envelope, join_body(contents, envelope.body_bytes), size_bytes


def next_frame(window: ReadWindow, offset: int, chain: Chain) -> ChainedFrame | None:
    """Return the frame at `offset` if it is intact and continues the chain, else None."""
    found = frame_at(window, offset)
    if found is None:
        return None
    envelope, body, size_bytes = found
    if not chain.is_continued_by(envelope):
        return None
    if envelope.kind == FrameKind.BATCH:
        batch = _body(envelope, body, chain)
        if batch is None:
            return None
    else:
        batch = None
        if envelope.kind != FrameKind.SEAL or envelope.op != chain.op or envelope.body_bytes:
            return None
    if envelope.accept_view > chain.view_max:
        raise _superblock_regressed(window, offset, envelope, chain)
    return ChainedFrame(envelope, batch, size_bytes)


def _body(envelope: Envelope, body: bytes, chain: Chain) -> Batch | None:
    try:
        batch = decode_batch(body)
    except BadBatch:
        return None
    if (
        batch.hash != envelope.body_hash
        or batch.op != envelope.op
        or batch.op != chain.op + 1
        or batch.prev != chain.hash
        or batch.group_id != chain.group_id
    ):
        return None
    return batch


def _superblock_regressed(
    window: ReadWindow, offset: int, envelope: Envelope, chain: Chain
) -> SuperblockRefused:
    """Return the error for a frame of a later view than the superblock has (case 8, S-5).

    Such a frame is the only local evidence that the superblock was rolled back.
    """
    return SuperblockRefused(
        SuperblockFault.OUTDATED,
        f"{window.file}, byte {offset}, op {envelope.op}: case 8: written in view"
        f" {envelope.accept_view}, but the superblock knows only view {chain.view_max}. The"
        f" superblock is older than the log. {RESTORE_OR_REPLACE}",
    )


class ChainCursor:
    """A cursor that follows the chain frame by frame, across segments."""

    def __init__(
        self, chain: Chain, windows: list[ReadWindow], offset: int, index: int = 0
    ) -> None:
        self.chain = chain
        self.windows = windows
        self.index = index
        self.offset = offset
        """Where the next frame may start, in segment `windows[index]`."""

    @property
    def window(self) -> ReadWindow:
        """The segment the walk is in."""
        return self.windows[self.index]

    def base(self) -> LogBase:
        """Return the state of the log just before `offset`."""
        chain = self.chain
        return LogBase(
            self.window.header.number,
            self.offset,
            chain.op,
            chain.hash,
            chain.local_seq,
            chain.prev_local,
        )

    def peek(self) -> ChainedFrame | None:
        """Return the next frame and move to its segment, or return None at the end of the log.

        The next segment is tried whatever the current offset holds. After a torn frame here, a
        later boot may have written one that fitted only in the next segment.
        """
        frame = next_frame(self.window, self.offset, self.chain)
        if frame is None and self.index + 1 < len(self.windows):
            here = frame_at(self.window, self.offset)
            if here is not None and self.chain.is_contradicted_by(here[0], self.offset):
                return None  # The later boot abandoned the next segment's frames too.
            frame = next_frame(self.windows[self.index + 1], DATA_START, self.chain)
            if frame is not None:
                self.index += 1
                self.offset = DATA_START
        return frame

    def advance(self, frame: ChainedFrame) -> None:
        """Step over the frame that `peek` returned."""
        self.chain.accept(frame.envelope, frame.batch)
        self.offset += frame.size_bytes
