"""Measure served pools and fleets, and compare a served pool with Celery on Redis.

The first run installs Celery and Redis. The exit code is 1 if a row misses its bound or fails.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import traceback
from pathlib import Path
from typing import Any

from bench.__main__ import new_parser, run
from bench.engines.catalog import TASK_CONTENDERS
from bench.engines.install import install_all
from bench.harness.deployment import ROOT, compile_tree
from bench.harness.rows import Row, checked, failed_row, progress
from bench.placement import tasks
from bench.placement.measures import MEASURES
from bench.server.measures import Plan

MEASURE_S_MAX = 300.0
ENGINES = [engine.name for engine in TASK_CONTENDERS]
SETS = {"bounds": list(MEASURES), "tasks": ENGINES}


def rows_of(name: str, plan: Plan) -> list[Row]:
    """Run one measurement. If it breaks, return a failed row, so that the others still run."""
    try:
        rows = asyncio.run(asyncio.wait_for(MEASURES[name](plan), MEASURE_S_MAX))
    except Exception:
        return [failed_row(name, traceback.format_exc())]
    return [checked(row) for row in rows]


def measure_all(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Measure the selected rows and engines. An engine that cannot be installed fails its row."""
    names = {name for chosen in options.only or SETS for name in SETS.get(chosen, [chosen])}
    cache, engines = options.cache.resolve(), [one for one in TASK_CONTENDERS if one.name in names]
    missing = install_all(engines, cache, may_install=True)
    compile_tree(ROOT)
    rows: list[Row] = []
    for name in filter(names.__contains__, MEASURES):
        with progress(name):
            rows += rows_of(name, Plan(place, options.quick))
    installed = [one for one in engines if one not in missing]
    rows += tasks.measure(installed, place, cache, quick=options.quick)
    return rows + [failed_row(one.name, reason) for one, reason in missing.items()]


if __name__ == "__main__":
    parser = new_parser("bench.placement", __doc__, [*SETS, *MEASURES, *ENGINES])
    parser.add_argument(
        "--cache", type=Path, default=ROOT / ".fusee-engines", help="install Celery and Redis here"
    )
    sys.exit(run(parser.parse_args(), measure_all))
