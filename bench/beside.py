"""Measure how much longer the run store takes for 20,000 rows while the application is busy.

The store's thread needs the GIL for nearly all of its work, and releases it at each statement. If
it wrote one row at a time, it would wait for the GIL 20,000 times.
"""

from __future__ import annotations

from pathlib import Path
from threading import Thread
from time import perf_counter, sleep, thread_time

from bench.harness.rows import UNREST, Limit, Row
from bench.harness.stats import p50, spread
from fusee.io.host.environment import Environment
from fusee.store.database import Database
from fusee.store.location import FileLocation
from fusee.store.validation import open_database
from sim.store.run_log import GROUP_ID, RunLog

ROWS, ROWS_QUICK = 20_000, 4_000
BATCH_ROWS = 1_000
ROUNDS = 3
LOOP_S = 0.001
"""How long a callback of the loop takes that gives the GIL back between two of them."""


class Store:
    """A run store, to which runs are added in blocks."""

    def __init__(self, place: Path, rows: int) -> None:
        place.mkdir()
        self._database: Database = open_database(FileLocation(place), GROUP_ID, base_op=0)
        self._database.pause = Environment().pacer.pause
        self._log = RunLog()
        self._rows = rows

    def prepare(self) -> None:
        """Write the batches of the next block."""
        for first in range(0, self._rows, BATCH_ROWS):
            for number in range(first, first + BATCH_ROWS):
                self._log.start(f"{len(self._log.batches)}-{number}")
            self._log.seal()

    def apply(self) -> tuple[float, float]:
        """Apply them in one transaction; return what that took, and the CPU's share of it."""
        batches = self._log.batches[self._database.state.applied_op :]
        begun, cpu = perf_counter(), thread_time()
        self._database.apply(batches)
        return perf_counter() - begun, thread_time() - cpu

    def close(self) -> None:
        self._database.close()


def beside(store: Store, *, gives_back: bool) -> float:
    """Apply a block on a thread of its own, while this one computes; return what it took."""
    took: list[float] = []
    thread = Thread(target=lambda: took.append(store.apply()[0]))
    thread.start()
    while thread.is_alive():
        until = perf_counter() + LOOP_S
        while perf_counter() < until:
            pass
        if gives_back:
            sleep(0)  # As a loop does when it asks for what is ready.
    thread.join()
    return took[0]


def measure(place: Path, *, quick: bool) -> list[Row]:
    """One row."""
    rows = ROWS_QUICK if quick else ROWS
    store = Store(place / "store", rows)
    computing: list[float] = []
    turning: list[float] = []
    alone: list[float] = []
    unrest: list[float] = []
    store.prepare()
    store.apply()
    for _ in range(ROUNDS):
        for ratios, gives_back in ((computing, False), (turning, True)):
            store.prepare()
            took_s, cpu_s = store.apply()
            store.prepare()
            ratios.append(beside(store, gives_back=gives_back) / took_s)
            alone.append(took_s)
            unrest.append(took_s / cpu_s)
    store.close()
    figures = {
        "computing": p50(computing),
        "turning": p50(turning),
        "alone_ms": p50(alone) * 1000,
        UNREST: p50(unrest),
    }
    return [
        Row(
            "store_beside",
            f"time to store {rows:,} runs while the event loop is busy, relative to an idle loop",
            spread(computing),
            figures,
            [
                Limit("computing", "computing", at_most=3, unit="times"),
                Limit("turning", "callbacks of 1 ms", at_most=3, unit="times"),
            ],
            [f"beside a loop with callbacks of 1 ms {spread(turning)}; alone {p50(alone):.2f} s"],
        )
    ]
