"""Pass many rows to one SQL statement in two parameters.

Every call into SQLite releases the GIL, and next to a busy event loop it can take 5 ms to get it
back. Writing 20,000 rows one by one took 3.1 s, against 88 ms when packed. The statement unpacks
the rows from one blob of 20-digit numbers and one blob with all other values.

JSON would work too, at four times the cost, because SQLite would look up each column in the text.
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
    """A row layout: `integers` integer columns, then `texts` text and `blobs` blob columns.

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
        """Execute a statement that embeds `self.sql`, unless `rows` is empty."""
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
        # `substr` of an empty blob would be NULL.
        joined = b"".join(others) or b"\0"
        connection.execute(sql, {"digits": b"".join(digits), "others": joined, "count": len(rows)})
