"""Check that the indexes of a run store still contain every run (RS-22).

Checksums cover rows only. A run that is missing from the index of due times would sleep forever.
SQLite's `integrity_check` finds that too, but only for a whole table at once.
"""

from collections.abc import Sequence
lazy import sqlite3

from fusee.base.errors import RunStoreDamaged
from fusee.store.search.attribute_index import bound_rows
lazy from fusee.engine.projection.fold import RunRow

_OF_ID = "id = run.id AND ordinal = run.ordinal AND request = run.request"
INDEXES = {
    "runs_by_id": ("1", _OF_ID),
    "runs_by_id_twin": ("1", _OF_ID),
    "runs_by_status": ("1", "status = run.status"),
    "runs_by_workflow": ("1", "workflow = run.workflow"),
    "runs_due": ("due_us != 0", "due_us = run.due_us AND shard = run.shard"),
    "runs_awake": ("awake = 1", "1"),
    "runs_closed": ("closed_us > 0", "closed_us = run.closed_us"),
    "runs_expiring": (
        "closed_us != 0 AND retention_s != 0",
        "closed_us + retention_s * 1000000 = run.closed_us + run.retention_s * 1000000",
    ),
}
"""For each index of `runs`: the condition for being in it, and the key that finds a run."""

_IS_LOST = " OR ".join(
    f"({has} AND NOT EXISTS (SELECT 1 FROM runs INDEXED BY {index}"
    f" WHERE {has} AND {key} AND number = run.number))"
    for index, (has, key) in INDEXES.items()
)
_LOST = (
    "SELECT id, ordinal FROM runs AS run NOT INDEXED"
    f" WHERE number > ? AND number <= ? AND ({_IS_LOST}) LIMIT 1"
)
_HAS_ATTRIBUTE = " AND ".join(
    f"EXISTS (SELECT 1 FROM attributes INDEXED BY {index}"
    " WHERE number = column1 AND key = column2 AND kind = column3 AND value = column4)"
    for index in ("sqlite_autoindex_attributes_1", "attributes_by_value")
)
_COUNT_ATTRIBUTES = "SELECT count(*) FROM attributes WHERE number > ? AND number <= ?"


def check_indexed(connection: sqlite3.Connection, after: int, last: int) -> None:
    """Check that every index has the runs numbered in (`after`, `last`].

    Raises `RunStoreDamaged`.
    """
    lost = connection.execute(_LOST, (after, last)).fetchone()
    if lost is not None:
        raise RunStoreDamaged(f"an index of the run store has lost run {lost[0]}/{lost[1]}")


def check_attributes(connection: sqlite3.Connection, after: int, runs: Sequence[RunRow]) -> None:
    """Compare the runs that follow `after` with the `attributes` table.

    Raises `RunStoreDamaged`.
    """
    (there,) = connection.execute(_COUNT_ATTRIBUTES, (after, runs[-1].number)).fetchone()
    wanted = found = 0
    for rows, values in bound_rows(runs):  # Compare in SQL: each fetched row releases the GIL.
        asked = f"SELECT count(*), sum({_HAS_ATTRIBUTE}) FROM ({rows})"
        more_wanted, more_found = connection.execute(asked, values).fetchone()
        wanted, found = wanted + more_wanted, found + more_found
    if not wanted == found == there:
        raise RunStoreDamaged("the index of search attributes does not match the runs")
