"""Measure whether two durable writes in flight shorten a record's wait, without an engine.

Records arrive at random times. Each free writer thread takes all that have arrived, and makes one
raw write of 4 KiB for them. A record is committed once its write and all earlier ones are durable.
The writers read the arrivals from a schedule, so the second one costs no handover between threads,
as it would in an engine. The figures therefore favour two writes.

The flush of 1 ms is simulated: after the real write, the thread sleeps for the rest of that time.
On the `parallel` disk two such writes overlap freely, and on the `serial` disk they take turns.
Real slow disks lie between the two. The program takes a minute.
"""

from __future__ import annotations

import argparse
import sys
import threading
import time
from bisect import bisect_right
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import accumulate
from pathlib import Path
from typing import Any

from bench.__main__ import new_parser, run
from bench.engines.phases import arrivals
from bench.harness.raw import RawWrites
from bench.harness.rows import Row, progress
from bench.harness.stats import p50, p99, spread
from bench.ratios import alternate
from bench.submit_switch import exact_sleeps

DISKS = {"real": "this disk", "parallel": "1 ms, parallel", "serial": "1 ms, serial"}
RATES = (300, 1000, 4000)
"""The offered loads, in records a second."""
ROUNDS, TRIAL_S = 3, 1.1
SLOW_FLUSH_S = 0.001


def sleep_until(due_s: float) -> None:
    if (left_s := due_s - time.monotonic()) > 0:
        time.sleep(left_s)


class SlowDisk:
    """Makes each raw write last for `SLOW_FLUSH_S`."""

    def __init__(self, raw: RawWrites, *, is_serial: bool) -> None:
        self._raw, self._is_serial = raw, is_serial
        self._lock, self._free_s = threading.Lock(), 0.0

    def write(self) -> None:
        with self._lock:
            begins_s = max(time.monotonic(), self._free_s if self._is_serial else 0)
            self._free_s = ends_s = begins_s + SLOW_FLUSH_S
        self._raw.write(1)
        sleep_until(ends_s)


def waits_us(write: Callable[[], object], writers: int, offsets_s: Sequence[float]) -> list[float]:
    """Return the time from each record's arrival to its commit."""
    began_s = time.monotonic() + 0.01  # The threads need a moment to start.
    due_s = [began_s + offset for offset in offsets_s]
    durable_s, lock, taken = [0.0] * len(due_s), threading.Lock(), 0

    def write_batches() -> None:
        nonlocal taken
        while True:
            with lock:
                if (first := taken) == len(due_s):
                    return
                sleep_until(due_s[first])
                taken = bisect_right(due_s, time.monotonic(), first + 1)
            write()
            durable_s[first] = time.monotonic()

    with ThreadPoolExecutor(writers, initializer=exact_sleeps) as pool:
        for writer in [pool.submit(write_batches) for _ in range(writers)]:
            writer.result()
    # The running maximum gives each record the time of its batch, and commits batches in order.
    pairs = zip(accumulate(durable_s, max), due_s, strict=True)
    return [(committed - arrived) * 1e6 for committed, arrived in pairs]


def compare(disk: str, write: Callable[[], object], rate: int, *, quick: bool) -> Row:
    """Give one writer and two the same arrivals by turns, and return the gains of two."""
    sides: tuple[list[list[float]], ...] = ([], [])
    for seed in range(1 if quick else ROUNDS):
        offsets_s = arrivals(rate, 0.05 if quick else TRIAL_S, seed)
        for side in alternate(seed):
            sides[side].append(waits_us(write, side + 1, offsets_s))
    figures, texts, notes = dict[str, float](), list[str](), list[str]()
    for name, percentile in (("p50", p50), ("p99", p99)):
        one, two = (list(map(percentile, rounds)) for rounds in sides)
        gains = [single / double for single, double in zip(one, two, strict=True)]
        figures[f"{name}_gain"] = p50(gains)
        texts.append(f"{name} {spread(gains)}")
        notes.append(f"{name} {p50(two):,.0f} µs against {p50(one):,.0f} µs")
    title = f"gain of two in flight: {DISKS[disk]}, {rate:,} records/s"
    return Row(f"{disk}_{rate}", title, ", ".join(texts), figures, notes=["; ".join(notes)])


def measure_all(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Return a row for each disk and load."""
    rows: list[Row] = []
    for disk in options.only or DISKS:
        with progress(disk), RawWrites(place) as raw:
            slow = SlowDisk(raw, is_serial=disk == "serial")
            write = partial(raw.write, 1) if disk == "real" else slow.write
            rows += [compare(disk, write, rate, quick=options.quick) for rate in RATES]
    return rows


if __name__ == "__main__":
    sys.exit(run(new_parser("bench.in_flight", __doc__, list(DISKS)).parse_args(), measure_all))
