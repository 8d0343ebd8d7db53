"""Maintain the `attributes` table, which indexes the search attributes in the rows of `runs`.

Values are bound as parameters, many rows per statement. Passing floats as text would lose the last
bit of some, and `Total = 0.1` would find nothing.
"""

from collections.abc import Iterator, Sequence
lazy import sqlite3

import msgspec

from fusee.record.attributes import read_attributes
from fusee.store.sqlite_version import ANY, STRICT_WITHOUT_ROWID
lazy from fusee.engine.projection.fold import Change, RunRow

ATTRIBUTES = f"""
CREATE TABLE attributes (
    number INTEGER NOT NULL,
    key TEXT NOT NULL,
    kind INTEGER NOT NULL,
    value {ANY} NOT NULL,
    PRIMARY KEY (number, key, kind, value)
) {STRICT_WITHOUT_ROWID};
CREATE INDEX attributes_by_value ON attributes (key, kind, value, number);
CREATE TRIGGER attributes_of_run AFTER DELETE ON runs WHEN old.search != '' BEGIN
    DELETE FROM attributes WHERE number = old.number;
END;
CREATE INDEX runs_by_workflow ON runs (workflow);
CREATE INDEX runs_closed ON runs (closed_us) WHERE closed_us > 0;
"""
"""The table and indexes that only lists and counts need."""

ROWS_AT_ONCE_MAX = 1_000
"""The most rows per statement.

A run may have 128 KiB of attributes, and SQLite accepts at most 1 GB of text and 32,766 parameters
in a statement.
"""
_UPDATE = (
    "UPDATE runs SET search = json_extract(value, '$[1]') FROM json_each(?)"
    " WHERE runs.number = json_extract(value, '$[0]')"
)
_DELETE = (
    "DELETE FROM attributes WHERE number IN (SELECT json_extract(value, '$[0]') FROM json_each(?))"
)
_encode_json = msgspec.json.Encoder().encode


def write_attributes(connection: sqlite3.Connection, changes: Sequence[Change]) -> None:
    """Write the attributes of new runs, and those that have changed."""
    new = [change.row for change in changes if not change.is_described]
    changed = [change.row for change in changes if change.is_described]
    for first in range(0, len(changed), ROWS_AT_ONCE_MAX):
        some_runs = changed[first : first + ROWS_AT_ONCE_MAX]
        rows = _encode_json([(row.number, row.search) for row in some_runs]).decode()
        connection.execute(_UPDATE, (rows,))
        connection.execute(_DELETE, (rows,))
    for rows, values in bound_rows((*new, *changed)):
        connection.execute(f"INSERT INTO attributes {rows}", values)


def bound_rows(runs: Sequence[RunRow]) -> Iterator[tuple[str, list[object]]]:
    """Yield the runs' attribute rows in groups, each as a VALUES clause and its parameters."""
    found = [value for row in runs if row.search for value in _values(row)]
    for first in range(0, len(found), ROWS_AT_ONCE_MAX):
        some = found[first : first + ROWS_AT_ONCE_MAX]
        places = ", ".join(["(?, ?, ?, ?)"] * len(some))
        yield f"VALUES {places}", [value for row in some for value in row]


def _values(row: RunRow) -> Iterator[tuple[int, str, int, object]]:
    for name, attribute in read_attributes(row.search).items():
        value = attribute.value
        for item in dict.fromkeys(value) if isinstance(value, tuple) else (value,):
            yield row.number, name, attribute.kind, item
