"""Reread the run store continuously, to find damage while it can still be repaired (RS-22).

After a transaction, the scrubber checks a few rows: first the runs, then the deleted IDs. An hour
after a pass ends, it starts the next. An idle engine does not scrub, but its log discards nothing
either, so the data for a repair stays available.
"""

import sqlite3
from collections.abc import Callable
from typing import Final

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import MIB
from fusee.base.logging import logger
from fusee.engine.projection.fold import RunRow, paced
from fusee.store.failures import is_damage
from fusee.store.index_check import check_attributes, check_indexed
from fusee.store.rows import PAGE, journals_of, read_all_gone
from fusee.store.schema import HAS_ITEMS
from fusee.store.summaries import check_summaries
lazy from fusee.base.clock import Clock
lazy from fusee.store.items import check_items, read_rows

LOGGER = logger("fusee")
STEP_S: Final = 1.0
PASS_S: Final = 3600.0
"""The pause between two passes over the store."""
ROWS: Final = 250
"""The rows per step. A million runs take a little over an hour."""
BYTES_MAX: Final = 1 * MIB
"""A step ends early after this many bytes of journals, attributes and items."""


class StoreScrubber:
    """Scrubs one store, on the thread that runs its transactions."""

    def __init__(
        self,
        connection: sqlite3.Connection,
        clock: Clock,
        pause: Callable[[], None],
        on_damage: Callable[[Exception], object],
        check_rollups: Callable[[], None] = lambda: None,
    ) -> None:
        """`on_damage` is called at most once, on the same thread. `check_rollups` ends a pass."""
        self._connection = connection
        self._monotonic_ns = clock.monotonic_ns
        self._pause = pause
        self._on_damage = on_damage
        self._check_rollups = check_rollups
        self._due_ns = 0
        self._number = 0
        """The number of the last run that was checked."""
        self._id_hash: int | None = None
        """The hash of the last deleted ID that was checked; None until all runs are checked."""
        self._is_over = False

    def step(self) -> None:
        """Check the next rows if a step is due. Never raises, since the transaction succeeded."""
        now_ns = self._monotonic_ns()
        if self._is_over or now_ns < self._due_ns:
            return
        try:
            is_last = self._read_more()
        except (sqlite3.Error, RunStoreDamaged, MemoryError) as error:
            is_last = False  # Retry after a transient error.
            if is_damage(error):
                self._is_over = True
                LOGGER.error(
                    "the run store is damaged: %s. A replica fetches the store from another"
                    " replica. Restart a standalone engine: it rebuilds the store if the log"
                    " reaches back to its first batch",
                    error,
                )
                self._on_damage(error)
        self._due_ns = now_ns + int((PASS_S if is_last else STEP_S) * 1e9)

    def _check_items(self, number: int) -> int:
        """Check the items of a run, and return their size."""
        row = read_rows(self._connection, [number]).get(number)
        if row is None:
            return 0
        check_items(self._connection, row, self._pause)
        return row.totals.size_bytes

    def _read_more(self) -> bool:
        """Check the next rows. Return whether the pass is complete."""
        if self._id_hash is None:
            before, size_bytes = self._number, 0
            runs: list[tuple[RunRow, bytes]] = []
            found = journals_of(self._connection, PAGE, (self._number, ROWS))
            has_items = bool(self._connection.execute(HAS_ITEMS).fetchall())
            for row, turns in paced(found, self._pause):
                self._number = row.number
                runs.append((row, turns))
                size_bytes += len(turns) + len(row.search)
                if has_items:
                    size_bytes += self._check_items(row.number)
                if size_bytes >= BYTES_MAX:
                    break
            if self._number > before:
                check_indexed(self._connection, before, self._number)
                check_attributes(self._connection, before, [row for row, _ in runs])
                check_summaries(self._connection, before, runs, self._pause)
                return False
            self._id_hash = -1
        gone = read_all_gone(self._connection, self._id_hash, ROWS)
        if gone:
            self._id_hash = gone[-1][0].id_hash
            return False
        self._number, self._id_hash = 0, None
        self._check_rollups()
        return True
