"""Lay out and encode the frames of a replica's log. One write can hold several frames."""

from collections.abc import Sequence

import msgspec

from fusee.base.checksum import hash128
from fusee.base.limits import BRACKET_WRITE_BYTES
from fusee.log.bracket import BracketNote, encode_note
from fusee.log.content import FramePosition
from fusee.log.frame import SEAL_BYTES, FrameKind, encode_frame_into, frame_bytes
from fusee.log.segment_writer import SegmentWriter
lazy from fusee.log.batch import Batch
lazy from fusee.log.superblock import BatchId


class NewFrame(msgspec.Struct, frozen=True, gc=False):
    """A frame that has no position on disk yet."""

    kind: int
    op: int
    log_gen: int
    accept_view: int
    body_hash: bytes
    body: bytes
    size_bytes: int
    """How much room it takes on disk."""


def batch_frame(batch: Batch, log_gen: int, view: int) -> NewFrame:
    """Return the frame for a batch of the log `log_gen`."""
    size_bytes = frame_bytes(len(batch.data))
    return NewFrame(FrameKind.BATCH, batch.op, log_gen, view, batch.hash, batch.data, size_bytes)


def seal_frame(head: BatchId, log_gen: int, view: int) -> NewFrame:
    """Return a seal that names `head` and witnesses everything up to it (S-14)."""
    return NewFrame(FrameKind.SEAL, head.op, log_gen, view, head.hash, b"", SEAL_BYTES)


def begin_frame(note: BracketNote, log_gen: int, view: int) -> NewFrame:
    """Return the first frame of a bracket."""
    return _note_frame(FrameKind.INST_BEGIN, note, log_gen, view)


def commit_frame(note: BracketNote, log_gen: int, view: int) -> NewFrame:
    """Return the last frame of a bracket. Once it is durable, the bracket's log is current."""
    return _note_frame(FrameKind.INST_COMMIT, note, log_gen + 1, view)


def _note_frame(kind: int, note: BracketNote, log_gen: int, view: int) -> NewFrame:
    body = encode_note(note)
    return NewFrame(kind, note.head.op, log_gen, view, hash128(body), body, frame_bytes(len(body)))


class ReplicaWriter(SegmentWriter):
    """Assigns positions to a replica's frames, and links each frame to the previous one."""

    is_sealed = False
    """Whether the last frame is a seal, and so a witness of all earlier frames."""

    def take(self, frames: Sequence[NewFrame], start: int) -> tuple[int, int]:
        """Return how many frames from `start` on fit in one write, and their size in bytes.

        The count is 0 if the first one does not fit into this segment.
        """
        count = size_bytes = 0
        for frame in frames[start:]:
            with_frame = size_bytes + frame.size_bytes
            if self.offset + with_frame > self.size_bytes:
                break
            if count and with_frame > BRACKET_WRITE_BYTES:
                break
            count, size_bytes = count + 1, with_frame
        return count, size_bytes

    def encode(self, buffer: memoryview, frames: Sequence[NewFrame]) -> list[FramePosition]:
        """Fill the buffer, to be written at `offset`, and return the position of each frame."""
        places: list[FramePosition] = []
        durable_op = _durable_op(frames)
        filled_bytes = 0
        for frame in frames:
            part = buffer[filled_bytes : filled_bytes + frame.size_bytes]
            # A bracket may start at a checkpoint beyond the old head, so cap this at the frame's
            # op.
            places.append(self.encode_frame(part, frame, min(durable_op, frame.op)))
            filled_bytes += frame.size_bytes
        return places

    def encode_frame(self, buffer: memoryview, frame: NewFrame, durable_op: int) -> FramePosition:
        """Fill a buffer of the frame's size, to be written at `offset`, and return that place.

        `durable_op` is how far the log is durable while the frame is being written (S-1).
        """
        place = FramePosition(self.header.number, self.offset, frame.size_bytes)
        digest = encode_frame_into(
            buffer,
            self.offset,
            self.file_key,
            kind=frame.kind,
            boot_count=self.boot_count,
            local_seq=self.next_seq,
            log_gen=frame.log_gen,
            accept_view=frame.accept_view,
            durable_op=durable_op,
            op=frame.op,
            prev_local=self.prev_local,
            body_hash=frame.body_hash,
            body=frame.body,
        )
        self.advance(digest, frame.size_bytes)
        self.is_sealed = frame.kind == FrameKind.SEAL
        return place


def _durable_op(frames: Sequence[NewFrame]) -> int:
    """Return how far the log of these frames is durable while they are being written (S-1)."""
    first = frames[1] if frames[0].kind == FrameKind.INST_BEGIN and len(frames) > 1 else frames[0]
    return first.op - (first.kind == FrameKind.BATCH)
