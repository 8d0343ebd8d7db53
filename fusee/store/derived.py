"""Derived tables: functions of the runs and their journals, which each store keeps for itself.

Replicas neither compare nor exchange them, and older releases ignore them. They can therefore
change without a format level (RS-32). The table `derived` says which definitions they have, and up
to which batch they were maintained. If either is not the store's, they are rebuilt (RS-34).
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Sequence
from zlib import crc32

import msgspec

from fusee.store import queued_runs, rollups, run_builds, summaries
from fusee.store.sqlite_version import STRICT
lazy from fusee.engine.projection.fold import Change, RunRow


class DerivedTable(msgspec.Struct, frozen=True):
    """One or more tables, and the functions that maintain them inside the store's transactions."""

    names: tuple[str, ...]
    schema: tuple[str, ...]
    """The statements that create the tables, their indexes and their triggers."""
    fill: Callable[[sqlite3.Connection, Callable[[], object]], None]
    """Fills the empty tables. It reports damaged runs to its second argument, and goes on."""
    write: Callable[[sqlite3.Connection, Sequence[Change], Callable[[], None]], None]
    """Follows changes that `runs` already has. Its last argument yields the GIL."""
    delete: Callable[[sqlite3.Connection, Sequence[RunRow]], None]
    """Precedes a deletion from `runs`, and gets the rows as `runs` has them. A run that ends in the
    transaction that deletes it is still open there, or missing."""
    after_delete: Callable[[sqlite3.Connection, Sequence[RunRow]], None] | None = None


DERIVED = (
    DerivedTable(
        queued_runs.NAMES,
        queued_runs.SCHEMA,
        queued_runs.fill,
        queued_runs.write,
        queued_runs.delete,
    ),
    DerivedTable(
        ("summaries",),
        summaries.SCHEMA,
        summaries.fill,
        summaries.write,
        summaries.delete,
        summaries.update_predecessors,
    ),
    DerivedTable(rollups.NAMES, rollups.SCHEMA, rollups.fill, rollups.write, rollups.delete),
    DerivedTable(
        run_builds.NAMES, run_builds.SCHEMA, run_builds.fill, run_builds.write, run_builds.delete
    ),
)

REVISION = 2
"""Raise it when the same journals must give other rows in tables whose schema stays the same."""
NO_OP = -1
"""No store ends with this batch, so tables that have followed it are rebuilt."""
_VERSION = crc32(repr((REVISION, [table.schema for table in DERIVED])).encode())
_CREATE = f"CREATE TABLE derived (version INTEGER NOT NULL, op INTEGER NOT NULL) {STRICT}"


def is_current(connection: sqlite3.Connection, applied_op: int) -> bool:
    """Return whether the derived tables are this build's, and have every batch of their store."""
    if not connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'derived'").fetchall():
        return False
    found = connection.execute("SELECT version, op FROM derived").fetchall()
    return found == [(_VERSION, applied_op)]


def note_applied(connection: sqlite3.Connection, applied_op: int) -> None:
    """Record, within the store's transaction, that the derived tables have followed it."""
    connection.execute("UPDATE derived SET op = ?", (applied_op,))


def rebuild(
    connection: sqlite3.Connection, applied_op: int, on_damage: Callable[[], object] = lambda: None
) -> None:
    """Create and fill all derived tables in one transaction. Raises `sqlite3.Error`."""
    connection.execute("BEGIN IMMEDIATE")
    try:
        for name in ("derived", *(name for table in DERIVED for name in table.names)):
            connection.execute(f"DROP TABLE IF EXISTS {name}")
        for statement in (_CREATE, *(one for table in DERIVED for one in table.schema)):
            connection.execute(statement)
        for table in DERIVED:
            table.fill(connection, on_damage)
        connection.execute("INSERT INTO derived VALUES (?, ?)", (_VERSION, applied_op))
        connection.execute("COMMIT")
    except BaseException:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        raise
