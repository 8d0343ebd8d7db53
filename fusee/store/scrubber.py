"""Reading a run store again and again, for damage that nobody would meet in time (RS-22).

    transaction ──> some rows ──> ... ──> the last run ──> deleted IDs ──> an hour later

It goes by the work that there is. While nothing is recorded the log lets go of nothing, so what
could make up for the damage stays.
"""

from __future__ import annotations

import sqlite3
from typing import TYPE_CHECKING, Final

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import MIB
from fusee.base.logging import logger
from fusee.engine.projection.fold import paced
from fusee.store.failures import is_damage
from fusee.store.index_check import check_attributes, check_indexed
from fusee.store.rows import PAGE, journals_of, read_all_gone

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.base.clock import Clock
    from fusee.engine.projection.fold import RunRow

LOGGER = logger("fusee")
LOOK_S: Final = 1.0
PASS_S: Final = 3600.0
"""A small store is read in one look, and then not for a while."""
ROWS: Final = 250
"""So many a look: a million runs in a little over an hour."""
BYTES_MAX: Final = 1 * MIB
"""Behind so much of journals and attributes a look ends."""


class StoreScrubber:
    """Looks at one store, on the thread of its transactions."""

    def __init__(
        self,
        connection: sqlite3.Connection,
        clock: Clock,
        pause: Callable[[], None],
        on_damage: Callable[[Exception], object],
    ) -> None:
        """`on_damage` is told once, on the same thread."""
        self._connection = connection
        self._monotonic_ns = clock.monotonic_ns
        self._pause = pause
        self._on_damage = on_damage
        self._due_ns = 0
        self._number = 0
        """Of the last run that was read."""
        self._id_hash: int | None = None
        """Of the last deleted ID; None before all runs are read."""
        self._is_over = False

    def look(self) -> None:
        """Read on if it is time. Raises nothing: the transaction before it has succeeded."""
        now_ns = self._monotonic_ns()
        if self._is_over or now_ns < self._due_ns:
            return
        try:
            is_last = self._read_on()
        except (sqlite3.Error, RunStoreDamaged, MemoryError) as error:
            is_last = False  # What hides a good store for a moment is tried again.
            if is_damage(error):
                self._is_over = True
                LOGGER.error(
                    "the run store has damage: %s. In a group it is taken from another replica;"
                    " else open the engine anew, which mends it if the log reaches back",
                    error,
                )
                self._on_damage(error)
        self._due_ns = now_ns + int((PASS_S if is_last else LOOK_S) * 1e9)

    def _read_on(self) -> bool:
        """Read the next rows; return whether there are no more."""
        if self._id_hash is None:
            before, size_bytes = self._number, 0
            runs: list[RunRow] = []
            found = journals_of(self._connection, PAGE, (self._number, ROWS))
            for row, turns in paced(found, self._pause):
                self._number = row.number
                runs.append(row)
                size_bytes += len(turns) + len(row.search)
                if size_bytes >= BYTES_MAX:
                    break
            if self._number > before:
                check_indexed(self._connection, before, self._number)
                check_attributes(self._connection, before, runs)
                return False
            self._id_hash = -1
        gone = read_all_gone(self._connection, self._id_hash, ROWS)
        if gone:
            self._id_hash = gone[-1][0].id_hash
            return False
        self._number, self._id_hash = 0, None
        return True
