"""A statement writes exactly its rows, whatever padding its size needs."""

import sqlite3
from contextlib import closing

import pytest

from fusee.store.row_packer import RowPacker
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX


@pytest.mark.parametrize("count", [0, 1, 8, 9, 250, 251, 1_000, 1_001, 2_009])
def test_all_rows_are_written_as_they_are_and_no_others(count):
    rows = [(-(1 << 63) + n, f"é{n}"[: n % 4], bytes(n % 3)) for n in range(count)]
    statements = []
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
        connection.execute("CREATE TABLE t (a, b, c)")
        connection.set_trace_callback(statements.append)
        packer = RowPacker("INSERT OR FAIL INTO t {rows}", 3)
        packer.execute(connection, [value for row in rows for value in row])
        assert len(statements) == -(-count // ROWS_AT_ONCE_MAX)
        assert connection.execute("SELECT * FROM t ORDER BY rowid").fetchall() == rows
