"""A sparse in-memory index from ops to positions in the log, and reads that use it.

The writer and the scan add one entry (`IndexEntry`) per 64 KiB of log. An entry holds the whole
chain state, because a reader must follow the chain as strictly as recovery does: an intact frame of
a crashed boot may follow the last valid frame of a segment.
"""

import errno
from bisect import bisect_right
from collections.abc import Sequence
from typing import Final

import msgspec

from fusee.base.errors import AcknowledgedDataLost
from fusee.base.limits import BLOCK_SIZE, KIB
from fusee.log.recovery.chain import Chain, ChainCursor, ChainedFrame
from fusee.log.recovery.read_window import READ_BYTES, ReadFunction, ReadWindow
from fusee.log.segment import SegmentHeader
from fusee.log.superblock import LogBase, Superblock
lazy from fusee.log.batch import Batch

MARK_DISTANCE_BYTES: Final = 64 * KIB
_READ_BYTES_MIN: Final = 2 * MARK_DISTANCE_BYTES


class SegmentStart(msgspec.Struct, frozen=True):
    """A segment in use, and the state of the log just before its first frame."""

    header: SegmentHeader
    base: LogBase


class IndexEntry(msgspec.Struct, frozen=True, gc=False):
    """An index entry: the state of the log just before a frame."""

    base: LogBase
    boot_count: int


class LogIndex:
    """The index entries of a log, in order of op."""

    def __init__(self) -> None:
        self._ops: list[int] = []
        self._marks: list[IndexEntry] = []
        self._segment = 0
        self.due_offset = 0

    def is_due(self, segment: int, offset: int) -> bool:
        """Return whether a frame at this position should get an index entry."""
        return offset >= self.due_offset or segment != self._segment

    def add(self, mark: IndexEntry) -> None:
        """Add an entry, which must not precede the last one."""
        assert not self._ops or mark.base.op >= self._ops[-1]
        self._ops.append(mark.base.op)
        self._marks.append(mark)
        self._segment = mark.base.segment
        self.due_offset = mark.base.offset + MARK_DISTANCE_BYTES

    def find(self, op: int) -> IndexEntry | None:
        """Return the last entry before batch `op`, or None if the log starts after that batch."""
        place = bisect_right(self._ops, op - 1)
        return self._marks[place - 1] if place else None

    def drop_before(self, segment: int) -> None:
        """Drop the entries of the trimmed segments before `segment`."""
        keep = 0
        while keep < len(self._marks) and self._marks[keep].base.segment < segment:
            keep += 1
        del self._ops[:keep], self._marks[:keep]


def read_batches(
    read: ReadFunction,
    starts: Sequence[SegmentStart],
    mark: IndexEntry,
    superblock: Superblock,
    *,
    from_op: int,
    to_op: int,
    bytes_max: int,
) -> list[Batch]:
    """Read batches `from_op` to `to_op`, up to `bytes_max` in total but at least one.

    All of them must be durable. A batch that is not found is read again, to tell a read error
    (OSError) from lost data (`AcknowledgedDataLost`).
    """
    assert mark.base.op < from_op <= to_op
    piece = min(READ_BYTES, max(_READ_BYTES_MIN, bytes_max // BLOCK_SIZE * BLOCK_SIZE))
    windows = [
        ReadWindow(read, start.header, piece)
        for start in starts
        if start.header.number >= mark.base.segment
    ]
    walk = ChainCursor(Chain(mark.base, superblock, mark.boot_count), windows, mark.base.offset)
    found: list[Batch] = []
    found_bytes = 0
    while walk.chain.op < to_op:
        frame = walk.peek()
        if frame is None:
            frame = _retry_read(read, walk)
        walk.advance(frame)
        batch = frame.batch
        if batch is None or batch.op < from_op:
            continue
        found_bytes += len(batch.data)
        if found and found_bytes > bytes_max:
            break
        found.append(batch)
    return found


class _ReadAttempt:
    """A read function that records the data and the error of one read attempt."""

    def __init__(self, read: ReadFunction) -> None:
        self._read = read
        self.pieces: list[bytes] = []
        self.error: OSError | None = None

    def read(self, file: str, offset: int, size: int) -> bytes:
        try:
            piece = self._read(file, offset, size)
        except FileNotFoundError:
            raise  # A missing file is not a read error of the disk.
        except OSError as error:
            if size == BLOCK_SIZE:
                self.error = error
            raise
        self.pieces.append(piece)
        return piece


def _retry_read(read: ReadFunction, walk: ChainCursor) -> ChainedFrame:
    """Retry the read of a frame that the walk did not find, up to twice.

    Raises `AcknowledgedDataLost` if the frame is certainly gone. Raises OSError if the disk reports
    an error or returns different bytes each time.
    """
    file = walk.window.file
    place = f"{file}, byte {walk.offset}, op {walk.chain.op + 1}"
    advice = "The data may still be intact. Check the disk and its connection, then try again."
    seen: list[list[bytes]] = []
    for _ in range(2):
        look = _ReadAttempt(read)
        # Read block by block, so that only the frame's own blocks can cause an error.
        windows = [ReadWindow(look.read, window.header, BLOCK_SIZE) for window in walk.windows]
        again = ChainCursor(walk.chain, windows, walk.offset, walk.index)
        frame = again.peek()
        if frame is not None:
            walk.index, walk.offset = again.index, again.offset
            return frame
        if look.error is not None:
            why = look.error.strerror or str(look.error)
            text = f"{place}: a durable batch cannot be read now: {why}. {advice}"
            raise OSError(look.error.errno or errno.EIO, text, file) from look.error
        seen.append(look.pieces)
    if seen[0] != seen[1]:
        text = f"{place}: the disk returned other bytes when it was read again. {advice}"
        raise OSError(errno.EIO, text, file)
    raise AcknowledgedDataLost(f"{place}: a durable batch cannot be read back", [place])
