"""The newest decided batches in memory, for readers that pull them at their own pace.

The node's thread adds, any other reads. A dictionary makes that safe without a lock: each
access is one step of the interpreter, and a batch never changes. Who is too late for it
finds nothing, and has the log read instead.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.limits import DECIDED_BATCHES_MAX, WINDOW_BYTES_MAX

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.log.batch import Batch
    from fusee.vr.tail import LogTail

READERS_MAX = 3
"""The engine that folds, who feeds its store, and a store that is behind its queue."""


class CommittedBatchCache:
    """Up to 1,024 batches and 16 MiB, though always the last one."""

    __slots__ = ("_by_op", "_bytes", "_first_op", "_loaded")

    def __init__(self) -> None:
        self._loaded: Sequence[dict[int, Batch]] = ()
        """What the disk has given, a piece for each reader, newest first; replaced as a whole."""
        self._by_op: dict[int, Batch] = {}
        self._first_op: int = 0
        self._bytes = 0

    def take(self, tail: LogTail, above_op: int, until_op: int) -> None:
        """Keep what has been decided of a log, as far as its bodies are in memory."""
        for entry in tail.after(max(above_op, tail.base.op)):
            if entry.op <= until_op and entry.batch is not None:
                self.add(entry.batch)

    def add(self, batch: Batch) -> None:
        """Keep a batch that has been decided; they come by rising op, perhaps with gaps."""
        by_op = self._by_op
        if not by_op:
            self._first_op = batch.op
        by_op[batch.op] = batch
        self._bytes += len(batch.data)
        while len(by_op) > 1 and (
            len(by_op) > DECIDED_BATCHES_MAX or self._bytes > WINDOW_BYTES_MAX
        ):
            if self._first_op not in by_op:
                self._first_op = next(iter(by_op))  # A checkpoint may have skipped millions.
            self._bytes -= len(by_op.pop(self._first_op).data)
            self._first_op += 1

    def keep_loaded(self, batches: Sequence[Batch]) -> None:
        """Keep what the disk has given, in place of the piece that it continues.

        A store comes for its piece 50 ms later; an engine that catches up loads many meanwhile.
        """
        others = [piece for piece in self._loaded if batches[0].op - 1 not in piece]
        newest: dict[int, Batch] = {batch.op: batch for batch in batches}
        self._loaded = [newest, *others][:READERS_MAX]

    def read(self, from_op: int, until_op: int, bytes_max: int) -> list[Batch]:
        """Return batches from one op on, without a gap; none where the first is not here."""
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
