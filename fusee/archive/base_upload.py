"""Upload a snapshot of the run store as a base."""

import sqlite3
import threading
from collections.abc import Callable, Iterator

from fusee.archive.errors import ArchiveError
from fusee.archive.head import Base, Position
from fusee.archive.layout import Archive, new_base_name
from fusee.base.errors import RunStoreDamaged
from fusee.store.checkpoint.export import read_chunks
from fusee.store.schema import USED_BYTES
from fusee.store.validation import read_state
lazy from fusee.engine.projection.fold import StoreState
lazy from fusee.store.location import DatabaseLocation

STORE_POLL_S = 0.1


class BaseUpload:
    """One attempt to upload a base. `run` has a thread of its own, so segments do not wait for it.

    The snapshot is a read transaction, so the store's WAL grows until the upload ends.
    """

    def __init__(
        self,
        archive: Archive,
        store: Callable[[], DatabaseLocation],
        *,
        op_min: int,
        segment: int,
        begun_us: int,
        pause: Callable[[], None],
    ) -> None:
        """The base will include batch `op_min`. Later batches are in `segment` or after it."""
        self._archive = archive
        self._store = store
        self._op_min = op_min
        self._segment = segment
        self._begun_us = begun_us
        self._yield_to_runs = pause
        self._lock = threading.Lock()
        """Guards the connection, which `abort` closes from another thread."""
        self._connection: sqlite3.Connection | None = None
        self._aborted = threading.Event()
        self.percent = 0
        """An estimate of the progress."""
        self.outcome: Base | Exception | None = None
        """The uploaded base or the error, once `run` has ended."""

    def run(self, on_done: Callable[[], object]) -> None:
        """Upload the base, set `outcome`, and call `on_done`."""
        outcome: Base | Exception
        try:
            outcome = self._upload()
        except (sqlite3.Error, OSError, RunStoreDamaged) as error:
            outcome = ArchiveError(f"cannot read the run store for a base: {error}")
        except Exception as error:
            outcome = error
        self.abort()
        self.outcome = outcome
        on_done()

    def abort(self) -> None:
        """Release the snapshot. The upload ends without reading the store again."""
        self._aborted.set()
        with self._lock:
            self._close_snapshot()

    def _upload(self) -> Base:
        while (snapshot := self._take_snapshot()) is None:
            self._aborted.wait(STORE_POLL_S)
        state, store_bytes, chunks = snapshot
        name, count, size_bytes = new_base_name(state.applied_op), 0, 0
        while (data := self._next_chunk(chunks)) is not None:
            self._archive.write_chunk(name, count, data)
            count, size_bytes = count + 1, size_bytes + len(data)
            self.percent = min(99, 100 * size_bytes // store_bytes)
        at = Position(state.applied_op, state.applied_hash, state.ts_us)
        return Base(name, at, self._begun_us, count, size_bytes, state.content, self._segment)

    def _take_snapshot(self) -> tuple[StoreState, int, Iterator[bytes]] | None:
        """Return the store's state, size and chunks, or None if it has not reached `op_min`."""
        with self._lock:
            self._check_wanted()
            place = self._store()
            if place.is_empty or place.is_marked_damaged:
                raise RunStoreDamaged(f"{place.name} is damaged or is being replaced")
            connection = self._connection = place.connect()
            connection.execute("BEGIN")
            state = read_state(connection)
            if state.applied_op < self._op_min:
                self._close_snapshot()
                return None
            chunks = read_chunks(connection, self._pause)
            return state, connection.execute(USED_BYTES).fetchone()[0], chunks

    def _next_chunk(self, chunks: Iterator[bytes]) -> bytes | None:
        with self._lock:
            self._check_wanted()
            return next(chunks, None)

    def _pause(self) -> None:
        self._check_wanted()  # `abort` waits for the lock.
        self._yield_to_runs()

    def _check_wanted(self) -> None:
        if self._aborted.is_set():
            raise ArchiveError("the upload of a base was interrupted")

    def _close_snapshot(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()
