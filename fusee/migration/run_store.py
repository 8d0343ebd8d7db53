"""Add to a run store the tables and columns that an earlier release has not created.

Each addition is one transaction, and earlier releases ignore it.
"""

from collections.abc import Iterable
from sqlite3 import Connection


def add_tables(connection: Connection, table: str, script: str) -> None:
    """Run a script, unless the store has a table that it creates."""
    if not connection.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (table,)).fetchall():
        connection.executescript(f"BEGIN IMMEDIATE; {script} COMMIT")


def add_columns(connection: Connection, table: str, definitions: Iterable[str]) -> None:
    """Add the columns that a table lacks. Each definition begins with the column's name."""
    present = {name for _, name, *_ in connection.execute(f"PRAGMA table_info({table})")}
    for definition in definitions:
        if definition.split()[0] not in present:
            connection.execute(f"ALTER TABLE {table} ADD COLUMN {definition}")
