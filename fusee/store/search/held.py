"""Pass the engine's held runs to SQLite, which looks up each one that a statement is given.

A page of a list gets only the holds among the run numbers that it scans. Otherwise every page would
look up all of them, and reading the whole list would take quadratic time (FR-4).
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import NamedTuple
lazy import sqlite3

import msgspec

from fusee.store.rows import decoded
from fusee.store.search.sql import HELD_RUNS, Sql
lazy from fusee.engine.reports.list_types import HoldReasons

GROWTH = 4
"""Each further window of one page has this many times the holds of the one before it."""

_NUMBERS = """
SELECT json_group_array(json_array(number, runs.id, ordinal)) FROM json_each(?) CROSS JOIN runs
ON runs.id = json_extract(value, '$[0]') AND ordinal = json_extract(value, '$[1]')
"""
_encode_json = msgspec.json.Encoder().encode
_decode_numbers = msgspec.json.Decoder(list[tuple[int, str, int]]).decode


class Window(NamedTuple):
    """A part of a scan by number, which begins after the window before it."""

    held: HoldReasons
    """The holds of the runs in it."""
    last: int | None = None
    """The number at which it ends, included. None if it reaches to the end of the scan."""


class HeldNumbers:
    """Remembers the numbers of the held runs of one store from one page to the next."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        self._number_of: dict[tuple[str, int], int] = {}
        self._runs: list[tuple[str, int]] = []
        """The keys of `_number_of`, by rising number."""

    def windows(
        self, held: HoldReasons, after: int | None, size: int, *, is_descending: bool
    ) -> Iterator[Window]:
        """Divide the scan that follows the number `after`. The first window has `size` holds."""
        self._update(held)
        runs, number_of = self._runs, self._number_of.__getitem__
        if after is not None and is_descending:
            runs = runs[: bisect_left(runs, after, key=number_of)]
        elif after is not None:
            runs = runs[bisect_right(runs, after, key=number_of) :]
        if is_descending:
            runs = runs[::-1]
        while len(runs) > size:
            yield Window({run: held[run] for run in runs[:size]}, number_of(runs[size - 1]))
            runs, size = runs[size:], size * GROWTH
        yield Window({run: held[run] for run in runs})

    def _update(self, held: HoldReasons) -> None:
        """Look up the runs that are newly held, and forget those that no longer are."""
        number_of = self._number_of
        if held.keys() == number_of.keys():
            return
        asked = _encode_json([run for run in held if run not in number_of]).decode()
        found = self._connection.execute(_NUMBERS, (asked,)).fetchone()
        number_of = {run: number for run, number in number_of.items() if run in held}
        for number, workflow_id, ordinal in decoded(_decode_numbers, found):
            number_of[workflow_id, ordinal] = number
        self._number_of, self._runs = number_of, sorted(number_of, key=number_of.__getitem__)


def held_table(held: HoldReasons) -> Sql:
    """Return the SELECT that fills the table `held`."""
    runs = [(*run, reason) for run, reason in held.items()]
    return Sql(HELD_RUNS, (_encode_json(runs).decode(),))
