"""The derived table `run_builds`: for each run, the last build that has run its code (J-18).

A run whose build is unknown has no row. The table has no index, because a scan of its short rows is
fast enough for a search, and an index would double the bytes that each run adds to the store.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.errors import RunStoreDamaged
from fusee.base.format_levels import FormatLevel
from fusee.engine.projection.fold import paced
from fusee.record.group import decode_records, join_journal, split_journal
from fusee.record.kinds import BuildChanged
from fusee.store.compression import level_of
from fusee.store.row_packer import RowPacker, Value
from fusee.store.rows import decoded, journals_of
from fusee.store.schema import HEAD_BYTES_MAX
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX
from fusee.store.sqlite_version import STRICT

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Sequence

    from fusee.engine.projection.fold import Change, RunRow

NAMES = ("run_builds",)
SCHEMA = (f"CREATE TABLE run_builds (number INTEGER PRIMARY KEY, build TEXT NOT NULL) {STRICT}",)

_HEAD = msgspec.msgpack.encode(BuildChanged(""))[:-1]
"""The first bytes of the record. They may also occur inside another one."""
_SHORT_ARRAYS, _SHORT_TEXTS = range(0x91, 0xA0), range(0xA0, 0xC0)
"""In msgpack, these first bytes include the length."""
_NUMBERS = "(SELECT value FROM json_each(?))"
_INSERT = RowPacker("INSERT OR REPLACE INTO run_builds {rows}", 2, (8, 250))
_DELETE = f"DELETE FROM run_builds WHERE number IN {_NUMBERS}"
_READ = (
    f"SELECT json_group_array(json_array(number, build)) FROM run_builds WHERE number IN {_NUMBERS}"
)
_NEWEST_PLAIN_START = (
    "SELECT * FROM runs WHERE substr(head, 1, 1) = x'91' ORDER BY number DESC LIMIT 1"
)
"""Unlike a reset, a first group with one record has the format level of its time."""
_CANDIDATES = f"""
SELECT json_group_array(number) FROM (
    SELECT number FROM runs WHERE number > ? AND (closed_us = 0 OR closed_us >= ?)
    AND (journal_bytes > {HEAD_BYTES_MAX} OR instr(head, x'{_HEAD.hex()}')) ORDER BY number LIMIT ?
)"""
_ONE_RUN = "SELECT * FROM runs WHERE number = ?"

_encode_json = msgspec.json.Encoder().encode
_decode_numbers = msgspec.json.Decoder(list[int]).decode
_decode_rows = msgspec.json.Decoder(list[tuple[int, str]]).decode


def write(
    connection: sqlite3.Connection, changes: Sequence[Change], pause: Callable[[], None]
) -> None:
    """Follow the `BuildChanged` records in some changes."""
    values: list[Value] = []
    unknown: list[int] = []
    for change in paced(changes, pause):
        journal, groups = change.journal, change.groups
        if (at := journal.rfind(_HEAD)) < 1:
            continue
        # Nearly every run has the record at the start of its second turn, and needs no decoding.
        begins_turn = at == 1 or at - 1 == len(groups[0].records)
        if begins_turn and journal[at - 1] in _SHORT_ARRAYS and journal[at + 2] in _SHORT_TEXTS:
            size = journal[at + 2] - _SHORT_TEXTS.start
            build: str | None = journal[at + 3 : at + 3 + size].decode(errors="replace")
        else:
            build = _last_build([group.records for group in groups])
        if build:
            values += change.row.number, build
        elif build is not None:
            unknown.append(change.row.number)
    _delete(connection, unknown)
    _INSERT.execute(connection, values, pause)


def _last_build(turns: Sequence[bytes | msgspec.Raw]) -> str | None:
    """Return the build in the last record of some turns, or None if they have no such record."""
    for turn in reversed(turns):
        try:
            records = decode_records(turn) if _HEAD in bytes(turn) else []
        except (msgspec.MsgspecError, UnicodeDecodeError):
            continue  # A damaged journal holds its run, and must not stop the store.
        for record in reversed(records):
            if type(record) is BuildChanged:
                return record.build
    return None


def delete(connection: sqlite3.Connection, rows: Sequence[RunRow]) -> None:
    """Follow a deletion of runs."""
    _delete(connection, [row.number for row in rows])


def _delete(connection: sqlite3.Connection, numbers: Sequence[int]) -> None:
    if numbers:
        connection.execute(_DELETE, (_encode_json(numbers).decode(),))


def fill(connection: sqlite3.Connection, on_damage: Callable[[], object]) -> None:
    """Fill the table from the journals. After an upgrade, it skips nearly all closed runs."""
    since_us, after = _too_early_us(connection), 0
    while numbers := decoded(
        _decode_numbers,
        connection.execute(_CANDIDATES, (after, since_us, ROWS_AT_ONCE_MAX)).fetchone(),
    ):
        values: list[Value] = []
        for after in numbers:
            try:
                ((row, turns),) = journals_of(connection, _ONE_RUN, (after,))
                journal = split_journal(join_journal(row.turns, turns)) if _HEAD in turns else []
            except RunStoreDamaged:
                on_damage()
                continue
            if build := _last_build(journal):
                values += after, build
        _INSERT.execute(connection, values)


def _too_early_us(connection: sqlite3.Connection) -> int:
    """Return a time at which the group could not record builds yet, or 0."""
    try:
        for row, turns in journals_of(connection, _NEWEST_PLAIN_START, ()):
            if 0 < level_of(row, turns) < FormatLevel.BUILDS:
                return row.started_us
    except RunStoreDamaged:
        pass  # `fill` reports it.
    return 0


def read_builds(connection: sqlite3.Connection, numbers: Sequence[int]) -> dict[int, str]:
    """Return the build of each of these runs that has one."""
    found = connection.execute(_READ, (_encode_json(numbers).decode(),)).fetchone()
    return dict(decoded(_decode_rows, found))
