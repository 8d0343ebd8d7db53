"""The committed batches that wait for their upload."""

import threading
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from operator import attrgetter

from fusee.base.limits import ARCHIVE_BUFFER_BYTES_MAX, ARCHIVE_SEGMENT_BYTES
lazy from fusee.log.batch import Batch


class BatchBuffer:
    """A bounded range of consecutive batches. The engine adds them, and the archiver takes them.

    Batches that do not fit stay in the log, from which the engine reads them later. Thread-safe.
    """

    def __init__(self, after_op: int) -> None:
        self._lock = threading.Lock()
        self._batches: list[Batch] = []
        self.size_bytes = 0
        self.next_op = after_op + 1
        """The op of the next batch to add."""
        self.lost_op = 0
        """An op that the engine could not add because its log no longer has it, or 0."""

    @property
    def has_room(self) -> bool:
        """Whether more batches may be added."""
        return self.size_bytes < ARCHIVE_BUFFER_BYTES_MAX

    def first(self) -> Batch | None:
        """Return the oldest batch, or None if the buffer is empty."""
        with self._lock:
            return self._batches[0] if self._batches else None

    def add(self, batches: Sequence[Batch]) -> None:
        """Add batches from `next_op` on. They are ignored if `seek` has changed it meanwhile."""
        with self._lock:
            if batches[0].op == self.next_op:
                self._batches += batches
                self.size_bytes += sum(_sizes(batches))
                self.next_op += len(batches)

    def seek(self, after_op: int) -> None:
        """Make the buffer begin with the batch that follows `after_op`."""
        with self._lock:
            count = after_op + 1 - (self.next_op - len(self._batches))
            if 0 <= count <= len(self._batches):
                self.size_bytes -= sum(_sizes(self._batches[:count]))
                del self._batches[:count]
            else:
                self._batches, self.size_bytes, self.next_op = [], 0, after_op + 1

    def next_segment(self) -> list[Batch]:
        """Return the oldest batches, as many as make one segment. They stay in the buffer."""
        with self._lock:
            if self.size_bytes <= ARCHIVE_SEGMENT_BYTES:
                return self._batches[:]
            totals = list(accumulate(_sizes(self._batches)))
            return self._batches[: bisect_left(totals, ARCHIVE_SEGMENT_BYTES) + 1]


def _sizes(batches: Iterable[Batch]) -> Iterator[int]:
    return map(len, map(attrgetter("data"), batches))
