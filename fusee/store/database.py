"""The write side of a run store: apply any number of batches in one transaction.

A transaction takes one statement for hundreds of rows; see `row_packer`. It also updates
the store's state, so the rows and the state change atomically (RS-3).

Use a `Database` from one thread at a time.
"""

import sqlite3
from collections.abc import Iterable, Sequence
from itertools import groupby, islice
from operator import attrgetter

import msgspec

from fusee.base.checksum import hash_of_id
from fusee.engine.projection.fold import (
    Change,
    Fold,
    RunKey,
    RunRow,
    StoreState,
    checksum_of,
    digest_of,
    no_pause,
    paced,
    with_content,
)
from fusee.engine.projection.retention import GONE_AT_ONCE_MAX, Expired, forget
from fusee.log.batch import Batch, BatchKind
from fusee.store.compression import ChunkCompressor
from fusee.store.derived import DERIVED, NO_OP, note_applied
from fusee.store.failures import is_flush_failure
from fusee.store.location import sync_directory_of
from fusee.store.rows import (
    delete_runs,
    read_expired,
    read_gone,
    read_runs,
    write_gone,
    write_runs,
)
from fusee.store.schema import HAS_ITEMS
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX
lazy from fusee.store.items import delete_items, write_items

HOT_RUNS_MAX = 10_000
"""The most rows of awake runs that are cached between transactions, about 5 MiB."""
READERS_WAIT_MS = 200
"""How long a truncation of the WAL waits for readers. No batch is applied meanwhile."""

_WRITE_STATE = "INSERT OR REPLACE INTO state VALUES (1, ?, ?, ?)"
_encode = msgspec.msgpack.Encoder().encode


class Database:
    """A database to which batches are applied. `validation.open_database` creates it."""

    def __init__(self, connection: sqlite3.Connection, state: StoreState, file_op: int = 0) -> None:
        self.state = state
        """The state after the last transaction."""
        self.changed_rows = 0
        """The number of run rows that the last transaction wrote."""
        self.connection = connection
        self.pause = no_pause
        """Called periodically while batches are applied, to yield the GIL."""
        self.compressor: ChunkCompressor | None = ChunkCompressor()
        self.copied_frames = 0
        """How many frames of the WAL a partial copy has put into the main file without a flush."""
        self.needs_rebuild = False
        """Set it, from any thread, to have the next open rebuild the derived tables (RU-4)."""
        self._file_op = file_op
        """The last op that the main file holds without its WAL."""
        self._hot: dict[RunKey, tuple[RunRow, int]] = {}

    def apply(self, batches: Iterable[Batch], *, is_savepoint: bool = False) -> None:
        """Apply the next committed batches atomically.

        If `is_savepoint` is true, this transaction and all earlier ones are durable on return.
        Raises `RunStoreDamaged`, `sqlite3.Error` or `OSError`. Then nothing has changed, unless a
        flush has failed.
        """
        execute = self.connection.execute
        # Set it before each transaction, instead of resetting it after a savepoint: nothing may
        # fail after the commit.
        execute(f"PRAGMA synchronous = {'FULL' if is_savepoint else 'NORMAL'}")
        execute("BEGIN IMMEDIATE")
        try:
            state = self._take(batches)
            note_applied(self.connection, NO_OP if self.needs_rebuild else state.applied_op)
            if is_savepoint:
                sync_directory_of(self.connection)
            execute(_WRITE_STATE, (_encode(state), checksum_of(digest_of(state)), self._file_op))
            execute("COMMIT")
        except BaseException:
            self._hot.clear()
            if self.connection.in_transaction:
                execute("ROLLBACK")
            raise
        self.state = state
        if is_savepoint:
            self.copy_wal()

    def copy_wal(self) -> None:
        """Copy the WAL into the main file. The next transaction records that it did (RS-19).

        Call this only after a savepoint. Errors are ignored, since the WAL is durable and SQLite
        copies the same frames again. But it does not repeat an earlier, partial copy, so a flush
        that may have lost one raises `sqlite3.Error` (RS-37).
        """
        try:
            found = self.connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        except (sqlite3.Error, MemoryError) as error:
            if self.copied_frames and is_flush_failure(error):
                raise
            return
        _, frames, copied = found
        if frames == copied >= 0:
            self._file_op, self.copied_frames = self.state.applied_op, 0
        elif copied >= 0:
            self.copied_frames = copied

    def truncate_wal(self) -> bool:
        """Empty the WAL's file after a savepoint. Return False if a reader still needs the WAL."""
        execute = self.connection.execute
        (usual_ms,) = execute("PRAGMA busy_timeout").fetchall()[0]
        execute(f"PRAGMA busy_timeout = {READERS_WAIT_MS}").fetchall()
        try:
            is_busy, _, copied = execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()[0]
        finally:
            execute(f"PRAGMA busy_timeout = {usual_ms}").fetchall()
        self.copied_frames = max(0, copied) if is_busy else 0
        return not is_busy

    def close(self) -> None:
        """Close the connection."""
        self.connection.close()

    def _take(self, batches: Iterable[Batch]) -> StoreState:
        """Write the rows that the batches change, and return the resulting state."""
        self.changed_rows = 0
        fold = Fold(self.state, self.pause)
        for kind, alike in groupby(batches, attrgetter("kind")):
            if kind != BatchKind.CHECKPOINT_MARK:
                fold.add(alike)
                continue
            for mark in alike:
                fold.add((mark,))
                fold = Fold(self._delete_old(self._write(fold), Expired.of(mark)), self.pause)
        return self._write(fold)

    def _write(self, fold: Fold) -> StoreState:
        rows: dict[RunKey, tuple[RunRow, int]] = {}
        cold: list[RunKey] = []
        for key in fold.needs():
            known = self._hot.get(key)
            if known is None:
                cold.append(key)
            else:
                rows[key] = known
        if cold:
            rows.update(read_runs(self.connection, cold, self.pause))
        changes = fold.finish(rows)
        write_runs(self.connection, changes, self.pause, self.compressor)
        for table in DERIVED:
            table.write(self.connection, changes, self.pause)
        self._remember(changes)
        self.changed_rows += len(changes)
        state = fold.state
        if items := fold.items(rows):
            state = with_content(state, write_items(self.connection, items, self.pause))
            self.changed_rows += len(items)
        keys = ((row.id, row.ordinal) for row, _ in fold.deleted)
        return self._delete(state, fold.deleted, [rows[key][0] for key in keys if key in rows])

    def _delete_old(self, state: StoreState, expired: Expired) -> StoreState:
        """Delete the runs whose retention has expired (RS-9)."""
        left = GONE_AT_ONCE_MAX
        for after_us, until_us in expired.ranges():
            while old := read_expired(
                self.connection, until_us, min(left, ROWS_AT_ONCE_MAX), self.pause, after_us
            ):
                state = self._delete(state, old, [row for row, _ in old])
                left -= len(old)
        return state

    def _delete(
        self, state: StoreState, runs: Sequence[tuple[RunRow, int]], stored: Sequence[RunRow]
    ) -> StoreState:
        """Delete runs and their data, keeping only the last run number of each ID.

        `stored` has their rows as the database has them, without the changes of this transaction.
        """
        if not runs:
            return state
        gone = read_gone(
            self.connection, {hash_of_id(row.id) for row, _ in paced(runs, self.pause)}
        )
        state, left = forget(state, paced(runs, self.pause), gone)
        rows = [row for row, _ in runs]
        for table in DERIVED:
            table.delete(self.connection, stored)
        if self.connection.execute(HAS_ITEMS).fetchall():
            state = with_content(state, delete_items(self.connection, [row.number for row in rows]))
        delete_runs(self.connection, rows)
        for table in DERIVED:
            if table.after_delete is not None:
                table.after_delete(self.connection, rows)
        for row in rows:
            self._hot.pop((row.id, row.ordinal), None)
        if left:
            write_gone(self.connection, left.values(), rows)
        return state

    def _remember(self, changes: Iterable[Change]) -> None:
        """Cache the rows of awake runs, which will soon change again."""
        hot = self._hot
        for change in changes:
            row = change.row
            key = row.id, row.ordinal
            hot.pop(key, None)
            if row.awake:
                hot[key] = row, change.digest
        # Use one iterator: each new search for a dict's first key skips all deleted entries again.
        for key in list(islice(hot, max(0, len(hot) - HOT_RUNS_MAX))):
            del hot[key]
