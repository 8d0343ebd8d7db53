"""Many rows in two parameters of one statement.

Each call of SQLite gives the GIL away and waits to have it back, beside a busy loop up to 5 ms. So
rows never go one by one (20,000 of them: 3.1 s instead of 88 ms): a statement makes them itself out
of one blob of numbers, 20 digits each, and one of everything else.

JSON would do as well, at four times the price: each column of each row is looked up in its text.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.projection.fold import no_pause, paced

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Sequence

Row = tuple[tuple[int, ...], tuple[bytes, ...]]
"""The integers of a row, and then its texts and blobs."""

_DIGITS = 20


class RowPacker:
    """The layout of rows: so many integers, then so many texts, then so many blobs.

    `sql` is a SELECT of these columns in this order, with the parameters that `execute` binds.
    """

    def __init__(self, integers: int, texts: int = 0, blobs: int = 0) -> None:
        others = texts + blobs
        self._format = b"%020d" * (integers + 2 * others)
        row_bytes = _DIGITS * (integers + 2 * others)

        def number(column: int) -> str:
            return f"CAST(substr(:digits, i * {row_bytes} + {column * _DIGITS + 1}, 20) AS INTEGER)"

        def other(column: int) -> str:
            first = integers + 2 * column
            found = f"substr(:others, {number(first)}, {number(first + 1)})"
            return f"CAST({found} AS TEXT)" if column < texts else found

        columns = [number(n) for n in range(integers)] + [other(n) for n in range(others)]
        self.sql = (
            "WITH RECURSIVE rows(i) AS"
            " (SELECT 0 UNION ALL SELECT i + 1 FROM rows WHERE i < :count - 1) "
            f"SELECT {', '.join(columns)} FROM rows"
        )

    def execute(
        self,
        connection: sqlite3.Connection,
        sql: str,
        rows: Sequence[Row],
        pause: Callable[[], None] = no_pause,
    ) -> None:
        """Carry out a statement made with `sql` for some rows, if there are any."""
        if not rows:
            return
        digits: list[bytes] = []
        others: list[bytes] = []
        start = 1
        for integers, values in paced(rows, pause):
            numbers = [*integers]
            for size in map(len, values):
                numbers += start, size
                start += size
            others += values
            digits.append(self._format % tuple(numbers))
        # Of an empty blob every part is NULL.
        joined = b"".join(others) or b"\0"
        connection.execute(sql, {"digits": b"".join(digits), "others": joined, "count": len(rows)})
