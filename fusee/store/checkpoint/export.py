"""A store as chunks that travel, and a store made of chunks (consensus.md 13).

    state, runs in order of their numbers, what is left of deleted ones      cut at about 1 MiB

Replicas that have applied the same batches cut the same chunks: nothing in them tells how a store
came to be. A chunk ends with a run, unless a journal alone is larger than one.

What is read must be of one moment, so the connection is in a read transaction (`BEGIN`, then the
first look) that began between two transactions of the store. That goes on meanwhile, and its WAL
grows until the end.
"""

from __future__ import annotations

from typing import TYPE_CHECKING
from zlib import crc32

import msgspec

from fusee.base.checksum import hash128, hash_of_id
from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import MIB
from fusee.engine.projection.fold import (
    DIGEST_BYTES,
    DIGEST_SPACE,
    Change,
    RunRow,
    StoreState,
    digest_of,
)
from fusee.engine.projection.retention import GoneRow
from fusee.log.superblock import Checkpoint
from fusee.store.rows import PAGE, journals_of, read_all_gone, write_gone, write_runs
from fusee.store.schema import SCHEMA_VERSION
from fusee.store.validation import create_database, read_state, set_journal

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Collection, Iterator

    from fusee.engine.projection.fold import RunKey
    from fusee.store.database import Database
    from fusee.store.location import DatabaseLocation

CHUNK_BYTES = 1 * MIB
_ROW_BYTES = 256
"""What a row counts beside its journal. Replicas must agree on it."""
_PAGE_ROWS = 500


class Chunk(msgspec.Struct, array_like=True, gc=False):
    """Some rows. The first chunk says where the store is."""

    state: StoreState | None = None
    runs: list[tuple[RunRow, int, bytes]] = []
    """With the turns of the journal, or a piece of them, and where in it that begins."""
    gone: list[GoneRow] = []


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Chunk).decode


def content_id(state: StoreState) -> bytes:
    """Return what stores of the same schema with the same rows at the same batch share."""
    return hash128(_encode((SCHEMA_VERSION, state)))


def checkpoint_at(state: StoreState) -> Checkpoint:
    """Return the checkpoint that a store is."""
    return Checkpoint(state.applied_op, state.applied_hash, content_id(state), state.ts_us)


def read_chunks(connection: sqlite3.Connection) -> Iterator[bytes]:
    """Yield the chunks of the store that a read transaction sees."""
    chunk, size_bytes = Chunk(read_state(connection)), 0
    for row, turns in _all_runs(connection):
        for start in range(0, len(turns), CHUNK_BYTES):
            piece = turns[start : start + CHUNK_BYTES]
            if size_bytes and size_bytes + _ROW_BYTES + len(piece) > CHUNK_BYTES:
                yield _encode(chunk)
                chunk, size_bytes = Chunk(), 0
            chunk.runs.append((row, start, piece))
            size_bytes += _ROW_BYTES + len(piece)
    yield _encode(chunk)
    after = -1
    while gone := read_all_gone(connection, after, CHUNK_BYTES // _ROW_BYTES):
        yield _encode(Chunk(gone=[row for row, _ in gone]))
        after = gone[-1][0].id_hash


def only(data: bytes, keys: Collection[RunKey]) -> bytes:
    """Return a chunk without other runs, and without what is left of other IDs."""
    chunk = _decode(data)
    hashes = {hash_of_id(workflow_id) for workflow_id, _ in keys}
    runs = [run for run in chunk.runs if (run[0].id, run[0].ordinal) in keys]
    return _encode(Chunk(chunk.state, runs, [row for row in chunk.gone if row.id_hash in hashes]))


def _all_runs(connection: sqlite3.Connection) -> Iterator[tuple[RunRow, bytes]]:
    number, is_more = 0, True
    while is_more:
        is_more = False
        for row, turns in journals_of(connection, PAGE, (number, _PAGE_ROWS)):
            yield row, turns
            number, is_more = row.number, True


class Builder:
    """Makes a database of chunks, which come in order."""

    def __init__(self, place: DatabaseLocation) -> None:
        """`place` is empty."""
        self._place = place
        self._database: Database | None = None
        self._content = self._open_count = 0
        self._rest: tuple[RunRow, int, int] | None = None
        """A run whose journal is not whole yet, how much of it is there, and its checksum."""

    def add(self, data: bytes) -> None:
        """Take the next chunk. Raises `RunStoreDamaged` for what `read_chunks` does not make."""
        try:
            chunk = _decode(data)
        except msgspec.MsgspecError as error:
            raise RunStoreDamaged(f"this is no chunk of a run store: {error}") from None
        if (chunk.state is None) is (self._database is None):
            raise RunStoreDamaged("the chunks of a run store come in another order")
        if chunk.state is not None:
            # Nobody misses a half-made store, so it is written once, and flushed at its end.
            # It never has a WAL: SQLite does not flush the removal of one (RS-28).
            self._database = create_database(self._place.connect(), chunk.state, has_wal=False)
            self._database.connection.execute("PRAGMA synchronous = OFF")
        assert self._database is not None
        connection = self._database.connection
        changes = [self._run(*run) for run in chunk.runs]
        gone = [(row, digest_of(row)) for row in chunk.gone]
        self._content += sum(digest for _, digest in gone)
        connection.execute("BEGIN IMMEDIATE")
        write_runs(connection, changes)
        if gone:
            write_gone(connection, gone)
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

    def finish(self) -> Database:
        """Return the database, durable. Its `content_id` says whether it is what was wanted."""
        if self._database is None or self._rest is not None:
            raise RunStoreDamaged("chunks of the run store are missing")
        database = self._database
        database.state = msgspec.structs.replace(
            database.state,
            open_count=self._open_count,
            content=(self._content % DIGEST_SPACE).to_bytes(DIGEST_BYTES),
        )
        database.apply((), is_savepoint=True)
        set_journal(database.connection, "WAL")
        return database
