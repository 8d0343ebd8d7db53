"""A cache of recently committed batches, from which readers pull at their own pace.

The node's thread adds batches, and any thread may read them. No lock is needed, because each
dictionary access is atomic and batches are immutable. After a miss, the reader asks the node to
read the log.
"""

from collections.abc import Sequence

from fusee.base.limits import CACHED_BATCHES_MAX, WINDOW_BYTES_MAX
lazy from fusee.log.batch import Batch
lazy from fusee.vr.tail import LogTail

READERS_MAX = 4
"""The run table, the run store's feeder, a run store that is catching up, and the archiver."""


class CommittedBatchCache:
    """Holds up to 1,024 batches and 16 MiB, and always the newest batch."""

    __slots__ = ("_by_op", "_bytes", "_first_op", "_loaded")

    def __init__(self) -> None:
        self._loaded: Sequence[dict[int, Batch]] = ()
        """Batches read from disk: one range per reader, newest first. Replaced, never mutated."""
        self._by_op: dict[int, Batch] = {}
        self._first_op: int = 0
        self._bytes = 0

    def take(self, tail: LogTail, above_op: int, until_op: int) -> None:
        """Add the newly committed batches of a tail whose bodies are in memory."""
        for entry in tail.after(max(above_op, tail.base.op)):
            if entry.op <= until_op and entry.batch is not None:
                self.add(entry.batch)

    def add(self, batch: Batch) -> None:
        """Add a committed batch. Ops must increase, but may have gaps."""
        by_op = self._by_op
        if not by_op:
            self._first_op = batch.op
        by_op[batch.op] = batch
        self._bytes += len(batch.data)
        while len(by_op) > 1 and (
            len(by_op) > CACHED_BATCHES_MAX or self._bytes > WINDOW_BYTES_MAX
        ):
            if self._first_op not in by_op:
                self._first_op = next(iter(by_op))  # A checkpoint may have skipped millions of ops.
            self._bytes -= len(by_op.pop(self._first_op).data)
            self._first_op += 1

    def keep_loaded(self, batches: Sequence[Batch]) -> None:
        """Add batches read from disk, replacing the range that they continue.

        The run store fetches its range 50 ms later. An engine that is catching up loads many ranges
        in that time, and must not evict it.
        """
        others = [piece for piece in self._loaded if batches[0].op - 1 not in piece]
        newest: dict[int, Batch] = {batch.op: batch for batch in batches}
        self._loaded = [newest, *others][:READERS_MAX]

    def read(self, from_op: int, until_op: int, bytes_max: int) -> list[Batch]:
        """Return consecutive batches from `from_op` on, or none if that op is not cached."""
        found: list[Batch] = []
        for op in range(from_op, until_op + 1):
            batch = self._by_op.get(op)
            if batch is None:
                batch = next((piece[op] for piece in self._loaded if op in piece), None)
            if batch is None:
                break
            bytes_max -= len(batch.data)
            if found and bytes_max < 0:
                break
            found.append(batch)
        return found
