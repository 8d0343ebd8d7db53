"""Count the runs again, and compare the result with the rollups (RU-4).

A count depends on all runs, so the scrubber cannot check it between transactions, a few rows at a
time. This check reads one snapshot instead. It reduces each table to the sum of its counts, each
multiplied by the hash of its key, so its memory does not grow with the store.
"""

import sqlite3
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import Any

import msgspec

from fusee.base.errors import RunStoreDamaged
from fusee.base.logging import logger
from fusee.engine.projection.fold import paced
from fusee.engine.reports.page_types import PERIODS
from fusee.store import rollups
from fusee.store.failures import is_damage
from fusee.store.location import Connection, DatabaseLocation
from fusee.store.rows import decoded
lazy from fusee.io.host.environment import BackgroundJob
lazy from fusee.store.database import Database

LOGGER = logger("fusee")
ROWS = 1000
"""The rows per statement. A store with no more runs than this is checked without a thread."""
CLOSE_S_MAX = 1.0

_decode_rows = msgspec.json.Decoder(list[tuple[Any, ...]]).decode


class _Stopped(Exception):
    """The store is closing."""


class RollupCheck:
    """Checks the rollups of one store, and has wrong ones rebuilt when the store next opens."""

    def __init__(
        self,
        database: Database,
        place: DatabaseLocation,
        start_long_job: Callable[[Callable[[], None], str], BackgroundJob],
        pause: Callable[[], None],
        on_damage: Callable[[Exception], object],
    ) -> None:
        """`on_damage` gets damage that a rebuild cannot repair, on any thread."""
        self._database, self._place = database, place
        self._start_long_job = start_long_job
        self._pause = pause
        self._on_damage = on_damage
        self._job: BackgroundJob | None = None
        self._is_running = self._is_stopped = False

    def start(self) -> None:
        """Begin a check. Call it between transactions, on their thread. Raises as a read does."""
        connection = self._database.connection
        is_large = connection.execute("SELECT 1 FROM runs LIMIT 1 OFFSET ?", (ROWS,)).fetchall()
        # A simulated store is in memory, so it has no second connection that a job could close.
        if not (is_large and isinstance(connection, Connection) and connection.directory):
            self._report(wrong_rollups(connection, self._pause))
        elif not self._is_running:
            with suppress(RuntimeError):  # The system refuses a thread; the next pass tries again.
                self._job = self._start_long_job(self._check_snapshot, "fusee-rollup-check")

    def close(self) -> None:
        """Stop a running check, and wait briefly until it has closed its connection."""
        self._is_stopped = True
        if self._job is not None:
            self._job.join(CLOSE_S_MAX)

    def _check_snapshot(self) -> None:
        self._is_running = True
        try:
            self._pause_or_stop()
            with closing(self._place.connect()) as connection:
                connection.execute("BEGIN")
                self._report(wrong_rollups(connection, self._pause_or_stop))
        except (_Stopped, sqlite3.Error, RunStoreDamaged, OSError, MemoryError) as error:
            if is_damage(error) and not self._is_stopped:
                LOGGER.error("the run store is damaged: %s", error)
                self._on_damage(error)
        finally:
            self._is_running = False

    def _pause_or_stop(self) -> None:
        self._pause()
        if self._is_stopped:
            raise _Stopped

    def _report(self, tables: list[str]) -> None:
        if tables:
            self._database.needs_rebuild = True
            LOGGER.error(
                "the counts in %s differ from its runs (tables: %s), so the web UI and the status"
                " may show wrong numbers. Restart this process: it then counts the runs again",
                self._place.name,
                ", ".join(tables),
            )


def wrong_rollups(connection: sqlite3.Connection, pause: Callable[[], None]) -> list[str]:
    """Return the rollups that have a wrong count. The connection must see no change meanwhile.

    Raises `RunStoreDamaged` or `sqlite3.Error` if a table or an index is malformed.
    """
    sums: Counter[str] = Counter()
    oldest = {seconds: _oldest_interval(connection, seconds) for seconds, _ in PERIODS.values()}

    def add(table: str, key: tuple[Any, ...], count: int) -> None:
        if table != "activity" or key[1] >= oldest.get(key[0], 0):
            sums[table] += hash(key) * count

    for table, columns in rollups.KEYS.items():
        (verdict,), *_ = connection.execute(f"PRAGMA integrity_check({table})").fetchall()
        if verdict != "ok":
            raise RunStoreDamaged(f"the table {table} is malformed: {verdict}")
        for row in _rows(connection, table, columns, "count", pause):
            if type(row[-1]) is not int or (table == "activity" and type(row[1]) is not int):
                return [table]
            add(table, row[:-1], -row[-1])
    for totals, activity in rollups.recount(connection, ROWS):
        pause()
        for table, counts in (("totals", totals), ("activity", activity)):
            for key, count in paced(counts.items(), pause):
                add(table, key, count)
    for row in _rows(connection, rollups.RARE_STATES, "number", "workflow, version, state", pause):
        add("state_counts", row[1:], 1)
    for _, *group, pattern, text in _rows(
        connection, rollups.PROBLEM_RUNS, "number", rollups.PROBLEM_COLUMNS, pause
    ):
        for depth, message in enumerate((("", ""), (pattern, ""), (pattern, text))):
            add("problems", (depth, *group, *message), 1)
    return [table for table in rollups.NAMES if sums[table]]


def _oldest_interval(connection: sqlite3.Connection, seconds: int) -> int:
    """Return the first interval of a length whose rows `activity` has never dropped."""
    query = "SELECT ifnull(max(interval) - ?, 0) FROM activity WHERE interval_s = ?"
    return int(connection.execute(query, (rollups.INTERVALS_KEPT, seconds)).fetchall()[0][0])


def _rows(
    connection: sqlite3.Connection, source: str, key: str, others: str, pause: Callable[[], None]
) -> Iterator[tuple[Any, ...]]:
    """Yield the columns `key` and `others` of all rows of a table or a subquery."""
    width = len(key.split(","))
    after: tuple[Any, ...] = ()
    while True:
        pause()
        where = f"WHERE ({key}) > ({', '.join('?' * width)})" if after else ""
        query = (
            f"SELECT json_group_array(json_array({key}, {others}))"
            f" FROM (SELECT * FROM {source} {where} ORDER BY {key} LIMIT {ROWS}) AS one"
        )
        rows = decoded(_decode_rows, connection.execute(query, after).fetchall()[0])
        yield from paced(rows, pause)
        if len(rows) < ROWS or after == rows[-1][:width]:
            return
        after = rows[-1][:width]
