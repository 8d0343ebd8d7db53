"""Check that a run store equals an empty store with the committed log applied (RS-4).

Replicas compare their stores and replace the one that differs (C-18). Without this independent
check, a bug in one store would be repaired silently, and a bug in all of them would pass.
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from fusee.engine.projection.fold import StoreState
from fusee.store.checkpoint.export import checkpoint_at, read_chunks
from fusee.store.location import MemoryLocation
from fusee.store.validation import create_database, read_state
from sim.protocol.disk import GROUP

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence

    from fusee.log.batch import Batch
    from fusee.log.superblock import Checkpoint


class ReferenceStores:
    """Reference stores, each built in one transaction, cached by their last op."""

    def __init__(self, decided: Sequence[Batch]) -> None:
        """`decided` grows."""
        self._decided = decided
        self._known: dict[int, tuple[Checkpoint, object]] = {}

    def has_checkpoint(self, checkpoint: Checkpoint) -> bool:
        """Tell whether the log leads to a checkpoint."""
        return checkpoint == self._at(checkpoint.op)[0]

    def has_store(self, connection: sqlite3.Connection) -> bool:
        """Tell whether it leads to all rows of a store."""
        return _rows(connection) == self._at(read_state(connection).applied_op)[1]

    def _at(self, op: int) -> tuple[Checkpoint, object]:
        if op not in self._known:
            with closing(
                create_database(MemoryLocation().connect(), StoreState(GROUP))
            ) as database:
                database.apply(self._decided[:op])
                self._known[op] = checkpoint_at(database.state), _rows(database.connection)
        return self._known[op]


def _rows(connection: sqlite3.Connection) -> object:
    return list(read_chunks(connection)), connection.execute("SELECT * FROM attributes").fetchall()
