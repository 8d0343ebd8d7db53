"""Recover the run table at opening, from the run store and the batches that it has not applied.

Those batches are the log's *tail*. The log is read first, and the store is opened only if the log
is intact, so a directory that is refused stays unchanged.
"""

import sqlite3
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from fusee.base.errors import AcknowledgedDataLost, RunStoreDamaged
from fusee.base.limits import BATCH_CLOSE_BYTES, MIB, SHARD_COUNT
from fusee.engine.projection.recovery import Recovery
from fusee.engine.runs.run_table import DamagedTable
from fusee.store.failures import is_damage
from fusee.store.location import DatabaseLocation, MemoryLocation
from fusee.store.reader import Reader
from fusee.store.validation import doubt, open_database, unavailable_error
lazy from fusee.engine.residency.timer_index import TimerIndex
lazy from fusee.io.wal.standalone import RecoveryReport, StandaloneLog
lazy from fusee.log.batch import Batch
lazy from fusee.store.database import Database

READ_BYTES = 4 * BATCH_CLOSE_BYTES
KEPT_BYTES_MAX = 128 * MIB
"""How much of the log's end is kept in memory during recovery, so that it is not read twice."""


class BatchSource(Protocol):
    """`StandaloneLog.open` of one directory."""

    def __call__(self, *, on_batch: Callable[[Batch], None], resumes: bool) -> RecoveryReport:
        """Pass each batch to `on_batch`; with `resumes`, only from the store's last savepoint."""
        ...


class LogNeeded(Exception):
    """The store lacks batches from before the part of the log that was read."""


class RecoveryTail:
    """The newest batches of a log that is being opened."""

    def __init__(self, *, keeps_all: bool) -> None:
        """Use `keeps_all` if the store needs every batch, which then stay in memory anyway."""
        self._keeps_all = keeps_all
        self._batches: deque[Batch] = deque()
        self._bytes = 0

    def keep(self, batch: Batch) -> None:
        """Add the next batch, and drop the oldest ones beyond the limit."""
        self._batches.append(batch)
        self._bytes += len(batch.data)
        while self._bytes > KEPT_BYTES_MAX and not self._keeps_all:
            self._bytes -= len(self._batches.popleft().data)

    def from_op(self, from_op: int, log: StandaloneLog) -> Iterator[Sequence[Batch]]:
        """Return all batches from an op on, piece by piece."""
        batches = self._batches
        first_op = batches[0].op if batches else log.head_op + 1
        while from_op < first_op:
            found = [batch for batch in log.read(from_op, READ_BYTES) if batch.op < first_op]
            yield found
            from_op = found[-1].op + 1
        while batches:
            batch = batches.popleft()
            if batch.op >= from_op:
                yield (batch,)


class OpenedStore:
    """An open run store, and the run table that is recovered from it."""

    def __init__(
        self,
        database: Database,
        place: DatabaseLocation,
        dues: TimerIndex | None = None,
        on_damage: Callable[[], object] | None = None,
        store_op: int = 0,
    ) -> None:
        """`on_damage` replaces `place.mark_damaged`. Any thread may call it.

        Raises `DirectoryRefused`, after closing the database.
        """
        try:
            connection = place.connect()
        except (sqlite3.Error, OSError) as error:
            database.close()
            raise unavailable_error(place, error) from error
        self.database = database
        self.store_op = store_op
        """Identifies the store on a replica, where a transaction may outlast its replacement."""
        self.on_damage = on_damage or place.mark_damaged
        self.index = Reader(connection, database.state, self.on_damage)
        self.recovery = Recovery(SHARD_COUNT, dues, self.index)
        self._tail: list[Batch] = []
        self.place = place
        self.is_in_memory = isinstance(place, MemoryLocation)
        """In memory, the reader and the writer share one connection and one thread."""

    def take(self, batches: Sequence[Batch]) -> None:
        """Apply the next committed batches to the run table, and keep them for the store."""
        for batch in batches:
            self.recovery.apply(batch)
        self._tail.extend(batches)

    def pop_tail(self) -> list[Batch]:
        """Return and forget the batches that the store still has to apply."""
        tail, self._tail = self._tail, []
        return tail

    def close(self) -> None:
        """Close a store that was never given to a feeder."""
        self.index.close()
        self.database.close()


def open_with_store(
    place: DatabaseLocation, open_log: BatchSource
) -> tuple[RecoveryReport, OpenedStore]:
    """Open a log and its run store, reading only as much of the log as the store lacks."""

    def attempt(*, resumes: bool) -> tuple[RecoveryReport, OpenedStore]:
        tail = RecoveryTail(keeps_all=place.is_empty)
        recovered = open_log(on_batch=tail.keep, resumes=resumes)
        return recovered, open_stored(place, recovered.log, tail)

    try:
        return attempt(resumes=not place.is_empty)
    except LogNeeded:
        return attempt(resumes=False)


def open_stored(place: DatabaseLocation, log: StandaloneLog, tail: RecoveryTail) -> OpenedStore:
    """Open the run store of an intact log, or rebuild it from that log (RS-6).

    Raises `AcknowledgedDataLost` if the store proves that the log has lost its end,
    `DirectoryRefused` if the store is needed and unusable, and `LogNeeded` if more of the log must
    be read.
    """
    base, group_id = log.superblock.base, log.superblock.group_id
    database = open_database(place, group_id, base_op=base.op)
    try:
        state = database.state
        if state.applied_op > log.head_op:
            raise AcknowledgedDataLost(
                f"the log ends with batch {log.head_op}, but {place.name} has applied batches up"
                f" to {state.applied_op}: the end of the log is gone. Nothing was opened. Check"
                " the disk, and restore the log and the run store from the same backup",
                (f"{log.file}, op {log.head_op + 1}",),
            )
        if state.applied_op < log.begin.op:
            raise LogNeeded
        if why_not := doubt(state, _hash_of(state.applied_op, log)):
            database.close()
            database = open_database(place, group_id, base_op=base.op, doubt=why_not)
            if log.begin.op > base.op:
                raise LogNeeded
        stored = OpenedStore(database, place)
        try:
            for batches in tail.from_op(stored.recovery.op + 1, log):
                stored.take(batches)
        except (DamagedTable, RunStoreDamaged) as error:
            stored.close()
            if isinstance(cause := error.__cause__, sqlite3.Error) and not is_damage(cause):
                raise unavailable_error(place, cause) from cause
            if not state.applied_op:
                raise
            # The log is intact, so the store is wrong: it is damaged, or older than its WAL file.
            open_database(place, group_id, base_op=base.op, doubt=str(error)).close()
            raise LogNeeded from error
    except BaseException:
        database.close()
        raise
    return stored


def _hash_of(op: int, log: StandaloneLog) -> bytes | None:
    """Return the hash of a batch as the log has it."""
    if op == log.begin.op:
        return log.begin.hash
    if op == log.head_op:
        return log.head_hash
    return log.read(op, 1)[0].hash
