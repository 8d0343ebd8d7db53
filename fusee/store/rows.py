"""Read and write many rows at a time, with a few statements per call.

Writes go through `RowPacker`. Reads return one JSON text, because each row that SQLite returns
costs as much as a statement.
"""

import sqlite3
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from operator import attrgetter
from zlib import crc32

import msgspec
from msgspec.structs import astuple

from fusee.base.checksum import hash_of_id
from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import COMMIT_TRIES_MAX, MIB
from fusee.engine.projection.fold import (
    KEEPS_ITEMS,
    Change,
    RunKey,
    RunRow,
    checksum_of,
    digest_of,
    no_pause,
    paced,
)
from fusee.engine.projection.retention import GoneRow, RememberingRow, shared_form
from fusee.record.kinds import Status
from fusee.store.compression import ChunkCompressor, join_chunks
from fusee.store.row_packer import RowPacker, Value
from fusee.store.schema import HEAD_BYTES_MAX
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX, write_attributes

_COLUMNS = (*RunRow.__struct_fields__, "checksum", "head")
_GROWS = (
    *("number", "status", "closed_us", "due_us", "awake", "inherits"),
    *("turns", "journal_bytes", "journal_crc"),
)
"""The key of `runs`, and the columns that change with the journal; `checksum` and `head` do too."""

_NEW = RowPacker(f"INSERT OR FAIL INTO runs ({', '.join(_COLUMNS)}) {{rows}}", len(_COLUMNS))
_GROWN = RowPacker(
    f"WITH new ({', '.join(_GROWS)}, checksum, head) AS ({{rows}}) UPDATE OR FAIL runs "
    f"SET {', '.join(f'{name} = new.{name}' for name in (*_GROWS[1:], 'checksum'))}, "
    # SQLite concatenates as text, byte by byte, so cast the result back to a blob.
    "head = CAST(runs.head || new.head AS BLOB) FROM new WHERE runs.number = new.number",
    len(_GROWS) + 2,
)
_CHUNKS = RowPacker(
    "INSERT OR FAIL INTO chunks (number, start, data) {rows}", 3, (8, ROWS_AT_ONCE_MAX)
)
_GONE = RowPacker(
    "INSERT OR REPLACE INTO gone (id_hash, ordinal, checksum, ended, requests) {rows}", 5
)
_END_CHECK_BITS = 24

_RUN = f"json_array({', '.join(f'runs.{name}' for name in RunRow.__struct_fields__)})"
_READ = (
    f"SELECT json_group_array(json_array({_RUN}, checksum)) FROM json_each(?) AS asked "
    "CROSS JOIN runs ON runs.id = json_extract(asked.value, '$[0]') "
    "AND ordinal = json_extract(asked.value, '$[1]')"
)
_READ_HEADS = f"SELECT json_group_array(json_array({_RUN}, checksum, hex(head)))"
_READ_CHUNKS = "SELECT start, data FROM chunks WHERE number = ? ORDER BY start"
_BY_NUMBER = "SELECT * FROM runs WHERE number = ?"
_EXPIRY = "closed_us + retention_s * 1000000"
_EXPIRING = (
    f"SELECT * FROM runs WHERE closed_us != 0 AND retention_s != 0 AND {_EXPIRY} <= ? "
    f"AND {_EXPIRY} > ? "
    # Keep a run whose outbox has messages (OB-4).
    "AND +awake = 0 "
    # Keep a run while its successor keeps its items (IT-11).
    "AND NOT EXISTS (SELECT 1 FROM runs AS next "
    "WHERE next.id = runs.id AND next.ordinal = runs.ordinal + 1 "
    f"AND next.inherits = {KEEPS_ITEMS}) "
    # Keep it until an open run has inherited its data (RS-11), perhaps through runs that only
    # shared it (CN-10). The unary plus makes SQLite use the index by ID, and not scan open runs.
    "AND NOT coalesce((SELECT next.status = 0 AND next.inherits = 1 FROM runs AS next "
    "WHERE next.id = runs.id AND next.ordinal > runs.ordinal "
    f"AND (+next.status != {Status.CONTINUED:d} OR next.inherits != 1) "
    "ORDER BY next.ordinal LIMIT 1), 0) "
    f"ORDER BY {_EXPIRY}, number LIMIT ?"
)
_READ_EXPIRED = f"SELECT json_group_array(json_array({_RUN}, checksum)) FROM ({_EXPIRING}) AS runs"
_FIRST_EXPIRY = f"SELECT {_EXPIRY} FROM ({_EXPIRING}) AS runs"
_LAST_EXPIRY = (
    f"SELECT {_EXPIRY} FROM runs WHERE closed_us != 0 AND retention_s != 0 AND +closed_us <= ? "
    f"ORDER BY {_EXPIRY} DESC LIMIT 1"
)
_LAST_CLOSED = "SELECT max(closed_us) FROM runs WHERE closed_us > 0 AND closed_us <= ?"
_GONE_ROWS = "json_group_array(json_array(json_array(id_hash, ordinal, hex(requests)), checksum))"
_READ_GONE = f"SELECT {_GONE_ROWS} FROM gone WHERE id_hash IN (SELECT value FROM json_each(?))"
_READ_ALL_GONE = (
    f"SELECT {_GONE_ROWS} FROM (SELECT * FROM gone WHERE id_hash > ? ORDER BY id_hash LIMIT ?)"
)

PAGE = "SELECT * FROM runs WHERE number > ? ORDER BY number LIMIT ?"
"""Selects whole rows in the order in which their runs were started."""
ENOUGH_BYTES = 8 * MIB
"""A page ends after this many journal bytes, since each of its runs may have 256 MiB."""
_LATEST_US = (1 << 63) - 1

_grown_of = attrgetter(*_GROWS)
_encode_json = msgspec.json.Encoder().encode
_decode_runs = msgspec.json.Decoder(list[tuple[RunRow, int]]).decode
_decode_heads = msgspec.json.Decoder(list[tuple[RunRow, int, str]]).decode
_decode_gone = msgspec.json.Decoder(list[tuple[RememberingRow, int]]).decode


def read_runs(
    connection: sqlite3.Connection,
    keys: Sequence[RunKey],
    pause: Callable[[], None] = no_pause,
) -> dict[RunKey, tuple[RunRow, int]]:
    """Return the row and digest of each of these runs that exists."""
    rows: dict[RunKey, tuple[RunRow, int]] = {}
    for first in range(0, len(keys), ROWS_AT_ONCE_MAX):
        asked = _encode_json(keys[first : first + ROWS_AT_ONCE_MAX]).decode()
        found = decoded(_decode_runs, connection.execute(_READ, (asked,)).fetchone())
        for row, digest in _checked(paced(found, pause)):
            rows[row.id, row.ordinal] = row, digest
    return rows


def read_journals(
    connection: sqlite3.Connection, selection: str, values: Sequence[object]
) -> list[tuple[RunRow, bytes]]:
    """Return the rows that `selection` finds, each with its whole journal.

    The result ends early once its journals add up to `ENOUGH_BYTES`.
    """
    found = _read_heads(connection, selection, values)
    if all(row.journal_bytes <= HEAD_BYTES_MAX for row, _, _ in found):
        return [_whole(row, checksum, bytes.fromhex(head)) for row, checksum, head in found]
    # Read rows and chunks from one snapshot, or a commit could fall between the statements.
    runs: list[tuple[RunRow, bytes]] = []
    size_bytes = 0
    with read_transaction(connection):
        for row, turns in journals_of(connection, selection, values):
            runs.append((row, turns))
            size_bytes += len(turns)
            if size_bytes >= ENOUGH_BYTES:
                break
    return runs


@contextmanager
def read_transaction(connection: sqlite3.Connection) -> Generator[None]:
    """Run the enclosed statements in one read transaction."""
    connection.execute("BEGIN")
    try:
        yield
    finally:
        _end_read_transaction(connection)


def _end_read_transaction(connection: sqlite3.Connection, tries: int = COMMIT_TRIES_MAX) -> None:
    if not connection.in_transaction:  # A disk error has already ended it.
        return
    try:
        connection.execute("COMMIT")
    except sqlite3.OperationalError as error:
        # An interrupted COMMIT leaves the transaction open, which would block the next one and make
        # the WAL grow.
        if error.sqlite_errorcode != sqlite3.SQLITE_INTERRUPT or tries == 1:
            raise
        _end_read_transaction(connection, tries - 1)


def journals_of(
    connection: sqlite3.Connection, selection: str, values: Sequence[object]
) -> Iterator[tuple[RunRow, bytes]]:
    """Like `read_journals`, but yield one run at a time. Call it within a transaction."""
    for row, checksum, head in _read_heads(connection, selection, values):
        turns = bytes.fromhex(head)
        if row.journal_bytes > HEAD_BYTES_MAX:
            chunks = connection.execute(_READ_CHUNKS, (row.number,)).fetchall()
            turns = join_chunks(row, turns, chunks)
        yield _whole(row, checksum, turns)


def _read_heads(
    connection: sqlite3.Connection, selection: str, values: Sequence[object]
) -> list[tuple[RunRow, int, str]]:
    found = connection.execute(f"{_READ_HEADS} FROM ({selection}) AS runs", values).fetchone()
    return decoded(_decode_heads, found)


def _whole(row: RunRow, checksum: int, turns: bytes) -> tuple[RunRow, bytes]:
    check_row(row, checksum)
    if len(turns) != row.journal_bytes or crc32(turns) != row.journal_crc:
        raise RunStoreDamaged(f"the journal of run {row.id}/{row.ordinal} is damaged")
    return row, turns


def write_runs(
    connection: sqlite3.Connection,
    changes: Iterable[Change],
    pause: Callable[[], None] = no_pause,
    compressor: ChunkCompressor | None = None,
) -> None:
    """Write what a fold has changed."""
    read_stored = partial(_stored_turns, connection)
    new: list[Value] = []
    grown: list[Value] = []
    chunks: list[Value] = []
    described: list[Change] = []
    for change in paced(changes, pause):
        row, start, head = change.row, change.start, change.journal
        if change.is_described or (start == 0 and row.search):
            described.append(change)
        if head and row.journal_bytes > HEAD_BYTES_MAX:
            if compressor is not None and compressor.accepts(change, read_stored):
                for chunk in compressor.compress(change, pause):
                    chunks += row.number, *chunk
            else:
                chunks += row.number, start, head
            head = b""
        values = grown if start else new
        values += _grown_of(row) if start else astuple(row)
        values += checksum_of(change.digest), bytearray(head)  # Binding bytes takes longer.
    _NEW.execute(connection, new, pause)
    _GROWN.execute(connection, grown, pause)
    _CHUNKS.execute(connection, chunks, pause)
    write_attributes(connection, described)


def _stored_turns(connection: sqlite3.Connection, row: RunRow) -> bytes:
    return b"".join(turns for _, turns in journals_of(connection, _BY_NUMBER, (row.number,)))


def read_expired(
    connection: sqlite3.Connection,
    now_us: int,
    runs_max: int,
    pause: Callable[[], None] = no_pause,
    after_us: int = 0,
) -> list[tuple[RunRow, int]]:
    """Return the closed runs whose retention has expired, with their digests, earliest first."""
    found = connection.execute(_READ_EXPIRED, (now_us, after_us, runs_max)).fetchone()
    return _checked(paced(decoded(_decode_runs, found), pause))


def last_closed_us(connection: sqlite3.Connection, until_us: int) -> int | None:
    """Return the last time, up to `until_us`, at which a stored run has closed."""
    found: tuple[int | None] = connection.execute(_LAST_CLOSED, (until_us,)).fetchone()
    return found[0]


def last_expiry_us(connection: sqlite3.Connection, closed_until_us: int) -> int:
    """Return the last expiry of the runs that had closed by a time, or 0. It may read many rows."""
    found: tuple[int] | None = connection.execute(_LAST_EXPIRY, (closed_until_us,)).fetchone()
    return 0 if found is None else found[0]


def first_expiry_us(connection: sqlite3.Connection, after_us: int = 0) -> int | None:
    """Return the first expiry of a closed run after a time, or None if there is none."""
    found: tuple[int] | None = connection.execute(
        _FIRST_EXPIRY, (_LATEST_US, after_us, 1)
    ).fetchone()
    return None if found is None else found[0]


def delete_runs(connection: sqlite3.Connection, rows: Iterable[RunRow]) -> None:
    """Delete runs and all their data."""
    numbers = _encode_json([row.number for row in rows]).decode()
    for table in ("runs", "chunks"):
        connection.execute(
            f"DELETE FROM {table} WHERE number IN (SELECT value FROM json_each(?))", (numbers,)
        )


def read_gone(
    connection: sqlite3.Connection, id_hashes: Iterable[int]
) -> dict[int, tuple[GoneRow, int]]:
    """Return the `gone` rows of these ID hashes, with their digests."""
    asked = _encode_json(list(id_hashes)).decode()
    found = connection.execute(_READ_GONE, (asked,)).fetchone()
    return {row.id_hash: (row, digest) for row, digest in _checked_gone(found)}


def read_all_gone(
    connection: sqlite3.Connection, after: int, rows_max: int
) -> list[tuple[GoneRow, int]]:
    """Return the `gone` rows with hashes above `after`, in order. Pass -1 to start."""
    found = connection.execute(_READ_ALL_GONE, (after, rows_max)).fetchone()
    return _checked_gone(found)


def _checked_gone(found: tuple[str]) -> list[tuple[GoneRow, int]]:
    return _checked((shared_form(row), checksum) for row, checksum in decoded(_decode_gone, found))


def write_gone(
    connection: sqlite3.Connection,
    rows: Iterable[tuple[GoneRow, int]],
    deleted: Iterable[RunRow] = (),
) -> None:
    """Write the last run numbers of IDs, and the ends of those runs that are among `deleted`."""
    ends_us = {(hash_of_id(run.id), run.ordinal): run.closed_us for run in deleted}
    values: list[Value] = []
    for row, digest in rows:
        end_s = -(-ends_us.get((row.id_hash, row.ordinal), 0) // 1_000_000)
        checksum = checksum_of(digest)
        values += row.id_hash, row.ordinal, checksum, end_s and _checked_end(end_s, checksum)
        values.append(bytearray.fromhex(row.requests if isinstance(row, RememberingRow) else ""))
    _GONE.execute(connection, values)


def end_of_gone_us(ended: int, checksum: int) -> int:
    """Return the time in the column `ended`, rounded up. It is 0 if it is unknown or damaged."""
    end_s = ended >> _END_CHECK_BITS
    return end_s * 1_000_000 if end_s > 0 and ended == _checked_end(end_s, checksum) else 0


def _checked_end(end_s: int, checksum: int) -> int:
    """Append check bits to a time, because the row's checksum covers only what replicas share."""
    return end_s << _END_CHECK_BITS | (crc32(end_s.to_bytes(8)) ^ checksum) % (1 << _END_CHECK_BITS)


def decoded[Item](decode: Callable[[str], list[Item]], found: tuple[str]) -> list[Item]:
    """Decode the JSON result of a query into rows. Raises `RunStoreDamaged`."""
    try:
        return decode(*found)
    except msgspec.MsgspecError as error:
        raise RunStoreDamaged(f"a row of the run store is damaged: {error}") from None


def _checked[Row: (RunRow, GoneRow)](rows: Iterable[tuple[Row, int]]) -> list[tuple[Row, int]]:
    """Return rows with their digests instead of their checksums."""
    return [(row, check_row(row, checksum)) for row, checksum in rows]


def check_row(row: RunRow | GoneRow, checksum: int) -> int:
    """Return the digest of a row. Raises `RunStoreDamaged` if its checksum is wrong (RS-7)."""
    digest = digest_of(row)
    if checksum_of(digest) != checksum:
        raise RunStoreDamaged(f"a row of the run store is damaged: {row}")
    return digest
