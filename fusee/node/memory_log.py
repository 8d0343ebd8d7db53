"""The log of `:memory:`: the same replica on a device whose write completes at once.

Nothing of it survives the process. It keeps what the run store lacks, which is built of it like any
other, some moments later.
"""

from __future__ import annotations

from collections import deque
from itertools import islice
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.engine.run_index import RunIndex
    from fusee.log.batch import Batch


class MemoryLog:
    """Implements `node.storage.Storage`."""

    is_instant = True

    def __init__(self, store: RunIndex | None = None) -> None:
        """Without a store nothing is kept."""
        self._store = store
        self._lacking: deque[Batch] = deque()

    def submit(
        self, batch: Batch, durable_op: int, on_done: Callable[[BaseException | None], None]
    ) -> None:
        """Take a batch; it is as durable as it will ever be."""
        if self._store is not None:
            self._let_go(self._store.applied_op)
            self._lacking.append(batch)
        on_done(None)

    def submit_seal(self, durable_op: int, on_done: Callable[[BaseException | None], None]) -> bool:
        """Nothing to witness: nothing survives."""
        on_done(None)
        return True

    def read(self, from_op: int, bytes_max: int) -> list[Batch]:
        """Return what the store lacks; it is the only one who asks."""
        found: list[Batch] = []
        if self._store is not None:
            self._let_go(self._store.applied_op)
        if self._lacking:
            for batch in islice(self._lacking, from_op - self._lacking[0].op, None):
                bytes_max -= len(batch.data)
                if found and bytes_max < 0:
                    break
                found.append(batch)
        return found

    def _let_go(self, applied_op: int) -> None:
        lacking = self._lacking
        while lacking and lacking[0].op <= applied_op:
            lacking.popleft()
