"""Read the whole content of a run store, for comparisons."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.engine.projection.fold import RunRow
from fusee.store.items import all_groups, all_rows
from fusee.store.reader import Reader
from fusee.store.validation import read_state

if TYPE_CHECKING:
    import sqlite3


def contents(connection: sqlite3.Connection) -> Any:
    """Return all rows and answers, but for where journals and items are cut into pieces.

    The end of a deleted run is left out too, because replicas do not exchange it.
    """
    state = read_state(connection)
    index = Reader(connection, state)
    runs = index.page(0, 10_000)
    columns = ", ".join(RunRow.__struct_fields__)
    return (
        state,
        connection.execute(f"SELECT {columns}, checksum FROM runs").fetchall(),
        connection.execute("SELECT id_hash, ordinal, checksum FROM gone").fetchall(),
        connection.execute("SELECT * FROM attributes").fetchall(),
        runs,
        [(row, list(all_groups(connection, row))) for row in all_rows(connection)],
        index.awake(0, 10_000),
        index.due(None, 1 << 62, 10_000),
        {run.workflow_id: index.last_ordinal(run.workflow_id) for _, run in runs},
    )
