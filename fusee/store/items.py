"""Write and read the items of streams: the tables `streams` and `item_pieces`.

A run's row in `streams` has its totals and a running checksum of its groups, and is part of the
store's content. The pieces that hold the groups depend on transaction boundaries, so they are not;
each has a checksum of its own (IT-5).
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any
from zlib import crc32
lazy import sqlite3

import msgspec

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import KIB
from fusee.engine.projection.fold import RunKey, checksum_of, digest_of, no_pause, paced
from fusee.record.group import decode_records, encode_journal, split_journal
from fusee.record.items import StreamTotals, count_entries
from fusee.store.row_packer import RowPacker, Value
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX

PIECE_GROUPS = 32
PIECE_BYTES = 8 * KIB
"""A piece ends after so many groups or bytes. A read skips at most that much."""
_PIECES_AT_ONCE = 4
_PAGE_ROWS = 250

_ROWS = RowPacker("INSERT OR REPLACE INTO streams (number, id, ordinal, value, checksum) {rows}", 5)
_PIECES = RowPacker(
    "INSERT OR FAIL INTO item_pieces (number, last, first, checksum, data) {rows}",
    5,
    (8, 100, ROWS_AT_ONCE_MAX),
)
_OF_NUMBERS = "number IN (SELECT value FROM json_each(?))"
_WITH_ITEMS = (
    "runs LEFT JOIN streams USING (number) WHERE (value IS NOT NULL"
    " OR EXISTS (SELECT 1 FROM item_pieces WHERE item_pieces.number = runs.number))"
)
"""A missing row has no checksum, so a run that has only pieces is selected too, and is damaged."""
_READ_ROWS = (
    "SELECT json_group_array(json_array(number, hex(value), streams.checksum))"
    f" FROM {_WITH_ITEMS} AND {_OF_NUMBERS}"
)
_READ_ROW = (
    f"SELECT number, value, streams.checksum FROM {_WITH_ITEMS}"
    " AND runs.id = ? AND runs.ordinal = ?"
)
_READ_NAMING = (
    "SELECT number, value, checksum FROM streams WHERE id = ? AND ordinal < ? AND instr(value, ?)"
    " ORDER BY ordinal DESC LIMIT 1"
)
_READ_AFTER = "SELECT number, value, checksum FROM streams WHERE number > ? ORDER BY number LIMIT ?"
_READ_PIECES = (
    "SELECT first, last, checksum, data FROM item_pieces WHERE number = ? AND last > ?"
    f" ORDER BY last LIMIT {_PIECES_AT_ONCE}"
)
_IS_INDEXED = "SELECT number FROM streams INDEXED BY streams_by_id WHERE id = ? AND ordinal = ?"


class StreamsRow(msgspec.Struct, array_like=True, gc=False):
    """The row of a run that has items. `crc` covers the records of all its groups, in order."""

    number: int
    id: str
    ordinal: int
    totals: StreamTotals
    crc: int = 0


_encode = msgspec.msgpack.Encoder().encode
_decode_row = msgspec.msgpack.Decoder(StreamsRow).decode
_decode_rows = msgspec.json.Decoder(list[tuple[int, str, int | None]]).decode


# ---------------------------------------------------------------- writing


def write_items(
    connection: sqlite3.Connection,
    runs: Sequence[tuple[int, RunKey, Sequence[bytes | msgspec.Raw]]],
    pause: Callable[[], None] = no_pause,
) -> int:
    """Append groups to runs, each given with its number. Return the change of the content."""
    before = read_rows(connection, [number for number, _, _ in runs])
    change = 0
    rows: list[Value] = []
    pieces: list[Value] = []
    for number, key, groups in paced(runs, pause):
        if number in before:
            row = before[number]
            change -= digest_of(row)
        else:
            row = StreamsRow(number, *key, StreamTotals())
        for index, piece in enumerate(_in_pieces(groups)):
            if index:
                pause()
            first = row.totals.count + 1
            for group in piece:
                row.totals.add(decode_records(group), len(group))
            row.crc = crc32(b"".join(piece), row.crc)
            data, last = encode_journal(piece), row.totals.count
            pieces += number, last, first, _piece_checksum(number, first, last, data), data
        digest = digest_of(row)
        change += digest
        rows += number, *key, _encode(row), checksum_of(digest)
    _ROWS.execute(connection, rows, pause)
    _PIECES.execute(connection, pieces, pause)
    return change


def delete_items(connection: sqlite3.Connection, numbers: Collection[int]) -> int:
    """Delete the items of runs that `runs` still has. Return the change of the content."""
    rows = read_rows(connection, numbers)
    for table in ("streams", "item_pieces") if rows else ():
        connection.execute(f"DELETE FROM {table} WHERE {_OF_NUMBERS}", (str(list(rows)),))
    return -sum(map(digest_of, rows.values()))


def _in_pieces(groups: Sequence[bytes | msgspec.Raw]) -> Iterator[list[bytes]]:
    piece: list[bytes] = []
    size_bytes = 0
    for group in map(bytes, groups):
        piece.append(group)
        size_bytes += len(group)
        if size_bytes >= PIECE_BYTES or len(piece) == PIECE_GROUPS:
            yield piece
            piece, size_bytes = [], 0
    if piece:
        yield piece


def _piece_checksum(number: int, first: int, last: int, data: bytes) -> int:
    return crc32(data, crc32(_encode((number, first, last))))


# ---------------------------------------------------------------- reading


def read_rows(connection: sqlite3.Connection, numbers: Collection[int]) -> dict[int, StreamsRow]:
    """Return the rows of those runs that have items, by number."""
    (found,) = connection.execute(_READ_ROWS, (str(list(numbers)),)).fetchone()
    try:
        rows = _decode_rows(found)
    except msgspec.MsgspecError as error:
        raise RunStoreDamaged(f"a row of the run store is damaged: {error}") from None
    return {number: _checked(number, bytes.fromhex(text), check) for number, text, check in rows}


def _checked(number: int, value: bytes, checksum: int | None) -> StreamsRow:
    """Decode a row of `streams`. Raises `RunStoreDamaged` (RS-7)."""
    try:
        row = _decode_row(value)
    except msgspec.MsgspecError, TypeError, UnicodeDecodeError:
        row = None
    if row is None or row.number != number or checksum_of(digest_of(row)) != checksum:
        raise RunStoreDamaged(f"the streams of the run with the number {number} are damaged")
    return row


def _read_row(connection: sqlite3.Connection, key: RunKey) -> StreamsRow | None:
    found = connection.execute(_READ_ROW, key).fetchone()
    row = None if found is None else _checked(*found)
    if row is not None and (row.id, row.ordinal) != key:
        raise _damaged(row)
    return row


def _read_pieces(
    connection: sqlite3.Connection, row: StreamsRow, after: int
) -> list[tuple[int, int, list[bytes]]]:
    """Return the first and last entry and the groups of a few pieces, from entry `after + 1` on."""
    pieces: list[tuple[int, int, list[bytes]]] = []
    for first, last, check, data in connection.execute(
        _READ_PIECES, (row.number, after)
    ).fetchall():
        is_intact = type(data) is bytes and check == _piece_checksum(row.number, first, last, data)
        if not is_intact or not first <= after + 1 <= last:
            raise _damaged(row)
        pieces.append((first, last, split_journal(data)))
        after = last
    return pieces


def _damaged(row: StreamsRow) -> RunStoreDamaged:
    return RunStoreDamaged(f"the items of run {row.id}/{row.ordinal} are damaged")


def all_rows(connection: sqlite3.Connection) -> Iterator[StreamsRow]:
    """Yield the rows of all runs that have items, in the order of their numbers."""
    after = 0
    while found := connection.execute(_READ_AFTER, (after, _PAGE_ROWS)).fetchall():
        for values in found:
            row = _checked(*values)
            after = row.number
            yield row


def all_groups(connection: sqlite3.Connection, row: StreamsRow) -> Iterator[bytes]:
    """Yield the groups of a run, then check that they are complete. Nobody may write meanwhile."""
    after = crc = 0
    while pieces := _read_pieces(connection, row, after):
        for _, _, groups in pieces:
            crc = crc32(b"".join(groups), crc)
            yield from groups
        after = pieces[-1][1]
    if (after, crc) != (row.totals.count, row.crc):
        raise _damaged(row)


def check_items(connection: sqlite3.Connection, row: StreamsRow, pause: Callable[[], None]) -> None:
    """Reread the items of a run. Raises `RunStoreDamaged` (RS-22)."""
    if connection.execute(_IS_INDEXED, (row.id, row.ordinal)).fetchall() != [(row.number,)]:
        raise _damaged(row)
    for _ in paced(all_groups(connection, row), pause):
        pass


class ItemReader:
    """Implements the engine's `StoredItems` protocol. `read` turns errors into damage."""

    def __init__(self, connection: sqlite3.Connection, read: Callable[..., Any]) -> None:
        self._connection = connection
        self._read = read

    def totals(self, workflow_id: str, ordinal: int) -> StreamTotals | None:
        """See `StoredItems.totals`."""
        row: StreamsRow | None = self._read(_read_row, self._connection, (workflow_id, ordinal))
        return None if row is None else row.totals

    def groups(self, workflow_id: str, ordinal: int, after: int) -> Iterator[tuple[int, bytes]]:
        """See `StoredItems.groups`."""
        key = workflow_id, ordinal
        row: StreamsRow | None = self._read(_read_row, self._connection, key)
        while row is not None and after < row.totals.count:
            pieces = self._read(self._pieces_if_kept, row, after)
            if not pieces:
                return
            for first, _, groups in pieces:
                before = first - 1
                for group in groups:
                    end = before + count_entries(group)
                    if end > after:
                        yield before, group
                    before = end
            after = pieces[-1][1]

    def _pieces_if_kept(self, row: StreamsRow, after: int) -> list[tuple[int, int, list[bytes]]]:
        """Return no pieces only if the store's thread has deleted the run since `row` was read."""
        pieces = _read_pieces(self._connection, row, after)
        if not pieces and _read_row(self._connection, (row.id, row.ordinal)) is not None:
            raise _damaged(row)
        return pieces

    def last_run_with(self, workflow_id: str, stream: str, below: int) -> int:
        """See `StoredItems.last_run_with`."""
        ordinal: int = self._read(self._last_run_with, workflow_id, stream, below)
        return ordinal

    def _last_run_with(self, workflow_id: str, stream: str, below: int) -> int:
        execute, name = self._connection.execute, _encode(stream)
        while found := execute(_READ_NAMING, (workflow_id, below, name)).fetchall():
            row = _checked(*found[0])
            if row.id != workflow_id or row.ordinal >= below:
                raise _damaged(row)
            below, info = row.ordinal, row.totals.streams.get(stream)
            if info is not None and info.newest:
                return below
        return 0
