"""Pass many rows to one SQL statement.

Every statement releases the GIL, and next to a busy event loop it can take 5 ms to get it back.
Writing 20,000 rows one by one took 3.1 s. So a statement takes up to 1,000 rows as parameters.

Preparing a statement costs more than executing it, and the connection keeps each one. Statements
therefore come in a few sizes only. The rows are padded to the next size, and a LIMIT drops the
padding.
"""

from collections.abc import Callable, Sequence
lazy import sqlite3

from fusee.engine.projection.fold import no_pause
from fusee.store.search.attribute_index import ROWS_AT_ONCE_MAX

Value = int | str | bytes | bytearray

_SIZES = (8, 50, 250, ROWS_AT_ONCE_MAX)


class RowPacker:
    """A statement that writes rows of `width` columns. In `sql`, "{rows}" stands for their SELECT.

    Write INSERT OR FAIL or UPDATE OR FAIL, and roll the transaction back after an error. Otherwise
    SQLite copies each page that the statement changes, to be able to undo that statement alone.

    `sizes` says how many rows its statements take, in ascending order. Each keeps a copy of its
    last parameters, so rows with large values should have fewer sizes.
    """

    def __init__(self, sql: str, width: int, sizes: Sequence[int] = _SIZES) -> None:
        self._width = width
        row = f"({','.join('?' * width)})"
        self._statements = [
            (size, sql.format(rows=f"SELECT * FROM (VALUES {','.join([row] * size)}) LIMIT ?"))
            for size in sizes
        ]

    def execute(
        self,
        connection: sqlite3.Connection,
        values: list[Value],
        pause: Callable[[], None] = no_pause,
    ) -> None:
        """Write the rows whose columns follow each other in `values`."""
        width = self._width
        at_once = self._statements[-1][0] * width
        for first in range(0, len(values), at_once):
            some = values[first : first + at_once]
            count = len(some) // width
            size, sql = next(one for one in self._statements if one[0] >= count)
            some += [0] * (size - count) * width
            some.append(count)
            pause()
            connection.execute(sql, some)
