"""The writing side of a run store: any number of batches in one transaction.

A transaction is a handful of statements, however many rows it changes; see `packing`. The state of
the store is in it too, so all of it holds or nothing (RS-3).

Belongs to one thread at a time.
"""

from __future__ import annotations

import sqlite3
from contextlib import suppress
from itertools import groupby, islice
from operator import attrgetter
from typing import TYPE_CHECKING

import msgspec

from fusee.base.checksum import hash_of_id
from fusee.engine.projection.fold import Fold, checksum_of, digest_of, no_pause
from fusee.engine.projection.retention import GONE_AT_ONCE_MAX, forget
from fusee.log.batch import BatchKind
from fusee.store.location import sync_directory_of
from fusee.store.rows import (
    delete_runs,
    read_expired,
    read_gone,
    read_runs,
    write_gone,
    write_runs,
)
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from fusee.engine.projection.fold import Change, RunKey, RunRow, StoreState
    from fusee.log.batch import Batch

HOT_RUNS_MAX = 10_000
"""So many rows of runs that are awake are remembered between transactions: some 5 MiB."""

_WRITE_STATE = "INSERT OR REPLACE INTO state VALUES (1, ?, ?, ?)"
_encode = msgspec.msgpack.Encoder().encode


class Database:
    """One database that takes batches. `opening` makes it."""

    def __init__(self, connection: sqlite3.Connection, state: StoreState, file_op: int = 0) -> None:
        self.state = state
        """As of the last transaction."""
        self.changed_rows = 0
        """How many rows of runs it wrote."""
        self.connection = connection
        self.pause = no_pause
        """Called now and then while batches are applied; see `engine.fold.paced`."""
        self._file_op = file_op
        """Up to here the file itself holds the store, whatever became of its WAL."""
        self._hot: dict[RunKey, tuple[RunRow, int]] = {}

    def apply(self, batches: Iterable[Batch], *, is_savepoint: bool = False) -> None:
        """Take the next committed batches, all or none.

        A savepoint is durable when this returns, and so is whatever was applied before it.
        Raises `RunStoreDamaged`, `sqlite3.Error` and `OSError`; then nothing has changed.
        """
        execute = self.connection.execute
        # Before each transaction, not after a savepoint: behind a commit nothing may fail.
        execute(f"PRAGMA synchronous = {'FULL' if is_savepoint else 'NORMAL'}")
        execute("BEGIN IMMEDIATE")
        try:
            state = self._take(batches)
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
            self._write_back()

    def _write_back(self) -> None:
        """Copy the WAL into the file, which the next transaction says (RS-19).

        It may fail, for what is in the WAL is durable. But the transaction has succeeded: who heard
        of a failure now would bring its batches again.
        """
        with suppress(sqlite3.Error, MemoryError):
            found = self.connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
            _, frames, copied = found
            if frames == copied >= 0:
                self._file_op = self.state.applied_op

    def close(self) -> None:
        """Let go of the database."""
        self.connection.close()

    def _take(self, batches: Iterable[Batch]) -> StoreState:
        """Write what batches do to the rows, and return the state behind the last."""
        self.changed_rows = 0
        fold = Fold(self.state, self.pause)
        for kind, alike in groupby(batches, attrgetter("kind")):
            if kind != BatchKind.CHECKPOINT_MARK:
                fold.add(alike)
                continue
            for mark in alike:
                fold.add((mark,))
                fold = Fold(self._delete_old(self._write(fold)), self.pause)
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
        write_runs(self.connection, changes, self.pause)
        self._remember(changes)
        self.changed_rows += len(changes)
        return self._delete(fold.state, fold.deleted)

    def _delete_old(self, state: StoreState) -> StoreState:
        """Delete runs whose time is over (RS-9)."""
        left = GONE_AT_ONCE_MAX
        while old := read_expired(self.connection, state.ts_us, min(left, ROWS_AT_ONCE_MAX)):
            state = self._delete(state, old)
            left -= len(old)
        return state

    def _delete(self, state: StoreState, runs: Sequence[tuple[RunRow, int]]) -> StoreState:
        """Delete runs with what is theirs, all but their last ordinals."""
        if not runs:
            return state
        gone = read_gone(self.connection, {hash_of_id(row.id) for row, _ in runs})
        state, left = forget(state, runs, gone)
        delete_runs(self.connection, [row for row, _ in runs])
        for row, _ in runs:
            self._hot.pop((row.id, row.ordinal), None)
        if left:
            write_gone(self.connection, left.values())
        return state

    def _remember(self, changes: Iterable[Change]) -> None:
        """Keep the rows of runs that will soon change again."""
        hot = self._hot
        for change in changes:
            row = change.row
            key = row.id, row.ordinal
            hot.pop(key, None)
            if row.awake:
                hot[key] = row, change.digest
        # In one go: each new look for the first key of a dict passes all that were deleted.
        for key in list(islice(hot, max(0, len(hot) - HOT_RUNS_MAX))):
            del hot[key]
