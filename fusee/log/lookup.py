"""Read single batches of a replica's log by op, and scrub the log for damage."""

from collections.abc import Callable, Mapping
from typing import Final

from fusee.base.limits import KIB
from fusee.log.batch import BadBatch, Batch, decode_batch
from fusee.log.frame import frame_bytes
from fusee.log.recovery.chain import frame_at
from fusee.log.recovery.read_window import ReadFunction, ReadWindow
from fusee.log.superblock import BatchId
lazy from fusee.log.content import BatchRange
lazy from fusee.log.segment import SegmentHeader

_PIECE_BYTES: Final = 128 * KIB
_ONE_BY_ONE: Final = 64
"""How many consecutive damaged batches are probed one by one before the step size grows."""


class BatchReader:
    """A short-lived reader for one request. It caches blocks, so it may not see later writes."""

    def __init__(
        self, read: ReadFunction, headers: Mapping[int, SegmentHeader], log: BatchRange
    ) -> None:
        self._read = read
        self._headers = headers
        self._log = log
        self._window: ReadWindow | None = None

    def batch_if_available(self, op: int) -> Batch | None:
        """Like `batch`, but also return None if the file cannot be opened at the moment."""
        try:
            return self.batch(op)
        except OSError:
            return None

    def batch(self, op: int) -> Batch | None:
        """Return a batch, None if it is not in the log or cannot be read."""
        place = self._log.place_of(op)
        if place is None:
            return None
        window = self._window
        if window is None or window.header.number != place.segment:
            window = self._window = ReadWindow(
                self._read, self._headers[place.segment], _PIECE_BYTES
            )
        found = frame_at(window, place.offset)
        if found is None or found[0].op != op:
            return None
        try:
            return decode_batch(found[1])
        except BadBatch:
            return None


def scrub_piece(
    look: Callable[[], BatchReader], log: BatchRange, from_op: int
) -> tuple[int, BatchId | None]:
    """Scrub the next 128 KiB of the log from `from_op`: check that its batches are readable (H-5).

    A small batch counts as the whole block that it occupies.

    Return the op to continue at, or 0 at the end of the log, and a damaged batch if one was found.
    That batch is marked as damaged, and the op returned is the first unreadable one. A file that
    cannot be opened at the moment does not count as damage.
    """
    try:
        return _scrub_piece(look, log, from_op)
    except OSError:
        return from_op, None


def _scrub_piece(
    look: Callable[[], BatchReader], log: BatchRange, from_op: int
) -> tuple[int, BatchId | None]:
    lookup, left_bytes = look(), _PIECE_BYTES
    for op in range(from_op, log.head.op + 1):
        batch = lookup.batch(op) or look().batch(op)  # Retry once: a read can fail transiently.
        if batch is None:
            return op, _name(lookup, log, op)
        left_bytes -= frame_bytes(len(batch.data))
        if left_bytes <= 0:
            return op + 1, None
    return 0, None


def _name(lookup: BatchReader, log: BatchRange, op: int) -> BatchId | None:
    """Mark and return the last damaged batch of the run at `op`. Its successor supplies its hash.

    In a long run, such as a failed flash block leaves, the search skips ahead and may return the
    last batch of a later run.
    """
    damaged_op, whole_op, step = op, log.head.op + 1, 1
    while whole_op - damaged_op > 1:
        tried_op = damaged_op + min(step, (whole_op - damaged_op) // 2)
        if lookup.batch(tried_op) is not None:
            whole_op = tried_op
            continue
        damaged_op = tried_op
        if damaged_op - op >= _ONE_BY_ONE:
            step *= 2
    lost = log.head
    if damaged_op != lost.op:
        following = lookup.batch(whole_op)
        if following is None:
            return None  # It was readable a moment ago. The next pass retries.
        lost = BatchId(damaged_op, following.prev)
    log.lose(lost)
    return lost
