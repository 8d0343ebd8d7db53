"""Measure what features cost: children, queues, schedules, streams, agents, backups and more.

Each feature is measured in a process of its own. The exit code is 1 if a row misses its bound.
"""

from __future__ import annotations

import argparse
import importlib
import sys
import traceback
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from bench.__main__ import new_parser, run
from bench.harness.rows import Row, checked, failed_row, progress

FEATURES = (
    "children",
    "bulk",
    "queues",
    "schedules",
    "encryption",
    "web_ui",
    "backup",
    "history",
    "remote_steps",
    "streams",
    "agents",
)
"""Modules with `measure(place, quick=...) -> list[Row]`."""


def rows_of(name: str, above: Path, *, quick: bool) -> list[Row]:
    """Measure one feature. If that breaks, return a failed row, so that the others still run."""
    measure = importlib.import_module(f"bench.features.{name}").measure
    with (
        TemporaryDirectory(prefix=f"{name}-", dir=above) as place,
        ProcessPoolExecutor(1, get_context("spawn")) as process,
    ):
        try:
            rows = process.submit(measure, Path(place), quick=quick).result()
        except Exception:
            return [failed_row(name, traceback.format_exc())]
    return [checked(row) for row in rows]


def measure_all(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Measure the selected features, one after the other."""
    rows: list[Row] = []
    for name in options.only or FEATURES:
        with progress(name):
            rows += rows_of(name, place, quick=options.quick)
    return rows


if __name__ == "__main__":
    sys.exit(run(new_parser("bench.features", __doc__, list(FEATURES)).parse_args(), measure_all))
