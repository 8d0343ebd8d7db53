"""The log of a `:memory:` engine, whose writes complete at once.

Nothing survives the process. The log keeps each batch only until the run store has applied it.
"""

from collections import deque
from collections.abc import Callable
from itertools import islice

from fusee.base.checksum import NO_HASH
from fusee.node.local_node import LocalNode
from fusee.vr.local import lone_state, on_recovered, on_view_persisted
lazy from fusee.base.clock import Clock
lazy from fusee.engine.runs.run_index import RunIndex
lazy from fusee.log.batch import Batch


class MemoryLog:
    """Implements `fusee.node.storage.Storage`."""

    is_instant = True

    def __init__(self, store: RunIndex | None = None) -> None:
        """Without a store nothing is kept."""
        self._store = store
        self._unapplied: deque[Batch] = deque()

    def submit(
        self, batch: Batch, durable_op: int, on_done: Callable[[BaseException | None], None]
    ) -> None:
        """Accept a batch, and report it as written at once."""
        if self._store is not None:
            self._drop_applied(self._store.applied_op)
            self._unapplied.append(batch)
        on_done(None)

    def submit_seal(self, durable_op: int, on_done: Callable[[BaseException | None], None]) -> bool:
        """Complete at once: a log that is never recovered needs no seal."""
        on_done(None)
        return True

    def read(self, from_op: int, bytes_max: int) -> list[Batch]:
        """Return batches that the run store has not applied yet. It is the only reader."""
        found: list[Batch] = []
        if self._store is not None:
            self._drop_applied(self._store.applied_op)
        if self._unapplied:
            for batch in islice(self._unapplied, from_op - self._unapplied[0].op, None):
                bytes_max -= len(batch.data)
                if found and bytes_max < 0:
                    break
                found.append(batch)
        return found

    def _drop_applied(self, applied_op: int) -> None:
        unapplied = self._unapplied
        while unapplied and unapplied[0].op <= applied_op:
            unapplied.popleft()


def memory_node(group_id: bytes, clock: Clock, store: RunIndex | None = None) -> LocalNode:
    """Return the primary of a new group of one, on a `MemoryLog`."""
    state = lone_state(group_id, view=0, head_op=0, head_hash=NO_HASH, ts_us=0)
    on_recovered(state)
    on_view_persisted(state)
    return LocalNode(state, MemoryLog(store), clock)
