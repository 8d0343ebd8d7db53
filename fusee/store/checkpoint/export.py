"""Export a run store as chunks of about 1 MiB, and build a store from such chunks.

The chunks hold the state, then the runs in order of their numbers, then the rows of deleted IDs,
then the items of streams. Replicas that have applied the same batches produce identical chunks,
because nothing in them depends on transaction boundaries. A run is split only if its journal is
larger than a chunk.

The export needs a consistent snapshot, so its connection must be in a read transaction (`BEGIN`
followed by a read). The store keeps applying batches meanwhile, and its WAL grows until the export
ends.
"""

from collections.abc import Callable, Collection, Iterator
from typing import Protocol
from zlib import crc32
lazy import sqlite3

import msgspec

from fusee.base.checksum import hash128, hash_of_id
from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import MIB
from fusee.engine.projection.fold import (
    DIGEST_BYTES,
    DIGEST_SPACE,
    Change,
    RunKey,
    RunRow,
    StoreState,
    digest_of,
    no_pause,
    paced,
)
from fusee.engine.projection.retention import GoneRow, RememberingRow, shared_form
from fusee.log.superblock import Checkpoint
from fusee.store import derived
from fusee.store.items import all_groups, all_rows, write_items
from fusee.store.rows import PAGE, journals_of, read_all_gone, read_runs, write_gone, write_runs
from fusee.store.schema import SCHEMA_VERSION
from fusee.store.validation import create_database, read_state, set_journal
lazy from fusee.store.database import Database
lazy from fusee.store.location import DatabaseLocation

CHUNK_BYTES = 1 * MIB
_ROW_BYTES = 256
"""The size that a row counts for, apart from its journal. Replicas must agree on it."""
_PAGE_ROWS = 200
_WORK_INSTRUCTIONS = 1_000_000


class StoreChunk(msgspec.Struct, array_like=True, gc=False):
    """A part of a store's rows. Only the first chunk has `state`."""

    state: StoreState | None = None
    runs: list[tuple[RunRow, int, bytes]] = []
    """Each row with a piece of its journal, preceded by the piece's offset."""
    gone: list[GoneRow] = []


class ItemChunk(StoreChunk, array_like=True, gc=False):
    """A chunk with items. Other chunks lack the field, so that older releases compute the same."""

    items: list[tuple[str, int, list[bytes]]] = []
    """The ID and ordinal of each run, with the records of its next groups."""


class _AnyChunk(ItemChunk, array_like=True, gc=False):
    """A chunk as it is decoded: each row of `gone` may have requests."""

    gone: list[RememberingRow] = []  # type: ignore[assignment]  # pyright: ignore[reportIncompatibleVariableOverride]


_encode = msgspec.msgpack.Encoder().encode
_decode_any = msgspec.msgpack.Decoder(_AnyChunk).decode


def _decode(data: bytes) -> ItemChunk:
    chunk = _decode_any(data)
    return ItemChunk(chunk.state, chunk.runs, list(map(shared_form, chunk.gone)), chunk.items)


def content_id(state: StoreState) -> bytes:
    """Return a hash that is equal for stores with the same schema, rows and last batch."""
    return hash128(_encode((SCHEMA_VERSION, state)))


def checkpoint_at(state: StoreState) -> Checkpoint:
    """Return the checkpoint that identifies a store in this state."""
    return Checkpoint(state.applied_op, state.applied_hash, content_id(state), state.ts_us)


def read_chunks(
    connection: sqlite3.Connection, pause: Callable[[], None] = no_pause
) -> Iterator[bytes]:
    """Yield the chunks of the store that a read transaction sees."""
    chunk, size_bytes = StoreChunk(read_state(connection)), 0
    for row, turns in _all_runs(connection):
        pause()
        for start in range(0, len(turns), CHUNK_BYTES):
            piece = turns[start : start + CHUNK_BYTES]
            if size_bytes and size_bytes + _ROW_BYTES + len(piece) > CHUNK_BYTES:
                yield _encode(chunk)
                chunk, size_bytes = StoreChunk(), 0
            chunk.runs.append((row, start, piece))
            size_bytes += _ROW_BYTES + len(piece)
    yield _encode(chunk)
    after = -1
    while gone := read_all_gone(connection, after, CHUNK_BYTES // _ROW_BYTES):
        yield _encode(StoreChunk(gone=[row for row, _ in gone]))
        pause()
        after = gone[-1][0].id_hash
    yield from _item_chunks(connection, pause)


def _item_chunks(connection: sqlite3.Connection, pause: Callable[[], None]) -> Iterator[bytes]:
    chunk, size_bytes = ItemChunk(), 0
    for row in all_rows(connection):
        groups: list[bytes] = []
        for group in all_groups(connection, row):
            pause()
            if not groups:
                chunk.items.append((row.id, row.ordinal, groups))
                size_bytes += _ROW_BYTES
            groups.append(group)
            size_bytes += len(group)
            if size_bytes >= CHUNK_BYTES:
                yield _encode(chunk)
                chunk, size_bytes, groups = ItemChunk(), 0, []
    if chunk.items:
        yield _encode(chunk)


def only(data: bytes, keys: Collection[RunKey]) -> bytes:
    """Return the chunk reduced to the runs in `keys` and the deleted rows of their IDs."""
    chunk = _decode(data)
    hashes = {hash_of_id(workflow_id) for workflow_id, _ in keys}
    runs = [run for run in chunk.runs if (run[0].id, run[0].ordinal) in keys]
    gone = [row for row in chunk.gone if row.id_hash in hashes]
    items = [run for run in chunk.items if run[:2] in keys]
    return _encode(ItemChunk(chunk.state, runs, gone, items))


class Rewriter(Protocol):
    """Gives a copy of a store other records."""

    def turns(self, workflow_id: str, ordinal: int) -> bytes:
        """Return all turns of a run, concatenated."""
        ...

    def items(self, workflow_id: str, ordinal: int, group: bytes) -> bytes:
        """Return the records that replace those of a group of items."""
        ...


def rewritten(data: bytes, rewriter: Rewriter) -> bytes:
    """Return the chunk with other journals and items."""
    chunk = _decode(data)
    runs: list[tuple[RunRow, int, bytes]] = []
    for row, start, _ in chunk.runs:
        if start == 0:  # The new journal is not split, so the later pieces are left out.
            turns = rewriter.turns(row.id, row.ordinal)
            size_bytes, crc = len(turns), crc32(turns)
            resized = msgspec.structs.replace(row, journal_bytes=size_bytes, journal_crc=crc)
            runs.append((resized, 0, turns))
    items = [
        (workflow_id, ordinal, [rewriter.items(workflow_id, ordinal, group) for group in groups])
        for workflow_id, ordinal, groups in chunk.items
    ]
    return _encode(ItemChunk(chunk.state, runs, chunk.gone, items))


def _all_runs(connection: sqlite3.Connection) -> Iterator[tuple[RunRow, bytes]]:
    number, is_more = 0, True
    while is_more:
        is_more = False
        for row, turns in journals_of(connection, PAGE, (number, _PAGE_ROWS)):
            yield row, turns
            number, is_more = row.number, True


def _write_items(connection: sqlite3.Connection, chunk: ItemChunk) -> int:
    """Write the items of a chunk, and return the change of the content."""
    by_run = {(workflow_id, ordinal): groups for workflow_id, ordinal, groups in chunk.items}
    rows = read_runs(connection, list(by_run))
    if len(rows) != len(chunk.items):
        raise RunStoreDamaged("a chunk has items of a run that is not there")
    try:
        return write_items(connection, [(rows[key][0].number, key, by_run[key]) for key in by_run])
    except msgspec.MsgspecError as error:
        raise RunStoreDamaged(f"the items in a chunk are damaged: {error}") from None


class StoreBuilder:
    """Builds a database from chunks, which must arrive in order."""

    def __init__(self, place: DatabaseLocation) -> None:
        """`place` must be empty."""
        self._place = place
        self._database: Database | None = None
        self._content = self._open_count = 0
        self._rest: tuple[RunRow, int, int] | None = None
        """A run whose journal is incomplete, with the bytes so far and their checksum."""

    def add(self, data: bytes, pause: Callable[[], None] = no_pause) -> None:
        """Add the next chunk. Raises `RunStoreDamaged` if `read_chunks` cannot have produced it."""
        try:
            chunk = _decode(data)
        except msgspec.MsgspecError as error:
            raise RunStoreDamaged(f"this is not a chunk of a run store: {error}") from None
        if (chunk.state is None) is (self._database is None):
            raise RunStoreDamaged("the chunks of a run store are out of order")
        if chunk.state is not None:
            # A half-built store is disposable, so it is flushed only at the end. It has no WAL,
            # because SQLite does not flush the removal of one (RS-28).
            self._database = create_database(self._place.connect(), chunk.state, has_wal=False)
            self._database.connection.execute("PRAGMA synchronous = OFF")
        assert self._database is not None
        connection = self._database.connection
        changes = [self._run(*run) for run in paced(chunk.runs, pause)]
        gone = [(row, digest_of(row)) for row in paced(chunk.gone, pause)]
        self._content += sum(digest for _, digest in gone)
        connection.execute("BEGIN IMMEDIATE")
        write_runs(connection, changes, pause, self._database.compressor)
        if gone:
            write_gone(connection, gone)
        if chunk.items:
            self._content += _write_items(connection, chunk)
        connection.execute("COMMIT")

    def _run(self, row: RunRow, start: int, piece: bytes) -> Change:
        digest = digest_of(row)
        crc = 0
        if start == 0 and self._rest is None:
            self._content += digest
            self._open_count += row.status == 0
        elif self._rest is not None and self._rest[:2] == (row, start):
            crc = self._rest[2]
        else:
            raise RunStoreDamaged(f"the journal of run {row.id}/{row.ordinal} has a hole")
        end, crc = start + len(piece), crc32(piece, crc)
        self._rest = (row, end, crc) if end < row.journal_bytes else None
        if self._rest is None and (end, crc) != (row.journal_bytes, row.journal_crc):
            raise RunStoreDamaged(f"the journal of run {row.id}/{row.ordinal} is damaged")
        return Change(row, digest, start, piece)

    def close(self) -> None:
        """Close the database, finished or not."""
        if self._database is not None:
            self._database.close()

    def finish(self, on_work: Callable[[], None] | None = None) -> Database:
        """Flush and return the database. The caller must verify its `content_id`.

        SQLite calls `on_work` now and then while it fills the derived tables.
        """
        if self._database is None or self._rest is not None:
            raise RunStoreDamaged("chunks of the run store are missing")
        database = self._database
        database.state = msgspec.structs.replace(
            database.state,
            open_count=self._open_count,
            content=(self._content % DIGEST_SPACE).to_bytes(DIGEST_BYTES),
        )
        database.connection.set_progress_handler(on_work, _WORK_INSTRUCTIONS)
        derived.rebuild(database.connection, database.state.applied_op)
        database.connection.set_progress_handler(None, 0)
        database.apply((), is_savepoint=True)
        set_journal(database.connection, "WAL")
        return database
