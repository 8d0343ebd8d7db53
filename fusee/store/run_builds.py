"""The derived table `run_builds`: for each run, the last build that has run its code (J-18).

A run whose build is unknown has no row. The table has no index, because a scan of its short rows is
fast enough for a search, and an index would double the bytes that each run adds to the store.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from itertools import chain
from operator import attrgetter
lazy import sqlite3

import msgspec
from msgspec.structs import astuple

from fusee.base.errors import RunStoreDamaged
from fusee.base.format_levels import FormatLevel
from fusee.engine.projection.fold import Change, RunRow, no_pause, paced
from fusee.record.group import join_journal, split_journal
from fusee.record.kinds import BuildChanged
from fusee.store.compression import level_of
from fusee.store.rows import decoded, journals_of
from fusee.store.schema import HEAD_BYTES_MAX
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX
from fusee.store.sqlite_version import STRICT

NAMES = ("run_builds",)
SCHEMA = (f"CREATE TABLE run_builds (number INTEGER PRIMARY KEY, build TEXT NOT NULL) {STRICT}",)


class _RecordStart(msgspec.Struct, array_like=True, gc=False):
    """Any record, as far as its first field. The decoder skips the others by their lengths."""

    tag: int
    first: msgspec.Raw = msgspec.Raw()


_TAG = BuildChanged.__struct_config__.tag
_HEAD = msgspec.msgpack.encode(BuildChanged(""))[:-1]
"""The first bytes of the record. They may also occur inside another one."""
_SEARCHED_BYTES_PER_TURN = 300
"""Larger turns take longer to search for those bytes than to decode."""
_NUMBERS = "(SELECT value FROM json_each(?))"
_INSERT = "INSERT OR REPLACE INTO run_builds SELECT value, ? FROM json_each(?)"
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

_records_of = attrgetter("records")
_decode_starts = msgspec.msgpack.Decoder(list[_RecordStart]).decode
_decode_text = msgspec.msgpack.Decoder(str).decode
_encode = msgspec.msgpack.Encoder().encode
_encode_json = msgspec.json.Encoder().encode
_decode_numbers = msgspec.json.Decoder(list[int]).decode
_decode_rows = msgspec.json.Decoder(list[tuple[int, str]]).decode


def write(
    connection: sqlite3.Connection, changes: Sequence[Change], pause: Callable[[], None]
) -> None:
    """Follow the `BuildChanged` records in some changes."""
    by_build: defaultdict[str, list[int]] = defaultdict(list)
    usual, usual_runs = b"", list[int]()
    for change in paced(changes, pause):
        journal, groups = change.journal, change.groups
        if len(journal) <= _SEARCHED_BYTES_PER_TURN * len(groups):
            if (at := journal.rfind(_HEAD)) < 0:
                continue
            # Nearly every run begins its second turn with the same record, and needs no decoding.
            if usual and at - 1 == len(groups[0].records) and journal.startswith(usual, at):
                usual_runs.append(change.row.number)
                continue
        if (build := _last_build(list(map(_records_of, groups)))) is not None:
            usual, usual_runs = _encode(BuildChanged(build)), by_build[build]
            usual_runs.append(change.row.number)
    _store(connection, by_build, pause)


def _last_build(turns: Sequence[bytes | msgspec.Raw]) -> str | None:
    """Return the build in the last record of some turns, or None if they have no such record."""
    try:
        last_by_tag = dict(map(astuple, chain.from_iterable(map(_decode_starts, turns))))
        return _decode_text(last_by_tag[_TAG]) if _TAG in last_by_tag else None
    except msgspec.MsgspecError, UnicodeDecodeError:
        if len(turns) == 1:
            return None  # A damaged journal holds its run, and must not stop the store.
    builds = (_last_build([turn]) for turn in reversed(turns))
    return next((build for build in builds if build is not None), None)


def _store(
    connection: sqlite3.Connection,
    by_build: Mapping[str, list[int]],
    pause: Callable[[], None] = no_pause,
) -> None:
    for build, numbers in by_build.items():
        pause()
        if build:
            connection.execute(_INSERT, (build, _encode_json(numbers).decode()))
        else:
            _delete(connection, numbers)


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
        by_build: defaultdict[str, list[int]] = defaultdict(list)
        for after in numbers:
            try:
                ((row, turns),) = journals_of(connection, _ONE_RUN, (after,))
                journal = split_journal(join_journal(row.turns, turns)) if _HEAD in turns else []
            except RunStoreDamaged:
                on_damage()
                continue
            if build := _last_build(journal):
                by_build[build].append(after)
        _store(connection, by_build)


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
