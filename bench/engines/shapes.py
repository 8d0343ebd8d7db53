"""Compare Fusee with Restate on workloads other than short chains, in CPU time and elapsed time.

It needs Node and npm. The first run installs Restate. The exit code is 1 if a trial fails, or if
Fusee is behind in too many comparisons. bench/METHOD.md has the method.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

from bench.__main__ import new_parser, run
from bench.engines import typescript
from bench.engines.catalog import RESTATE, RESTATE_NODE_SDK, RESTATE_SDK
from bench.engines.install import Missing, require
from bench.engines.schedule import TrialRunner
from bench.engines.shapes_trial import Costs
from bench.harness.deployment import ROOT, BenchmarkError
from bench.harness.rows import Limit, Row, failed_row, progress
from bench.harness.stats import median_ratio, p50
from bench.reporting.tables import duration
from bench.shapes.catalog import ENCRYPTED, PYTHON, ROUNDS, TYPESCRIPT, WAKES

MODES = {
    "local": "Python",
    "encrypted": "Python with encryption",
    "servers": "Python on three servers",
    "typescript": "TypeScript",
}
SHAPES: dict[str, Sequence[str]] = {
    "local": [name for name in PYTHON if name != "empty-steps"],  # The main comparison has that.
    "encrypted": ENCRYPTED,
    "servers": (
        "model-1k",
        "model-10k",
        "model-100k",
        "dict-100k",
        "text-100k",
        "one-step",
        "http",
    ),
    "typescript": list(TYPESCRIPT),
}
NAMES = [f"{mode}/{shape}" for mode, shapes in SHAPES.items() for shape in shapes]
BEHIND, AHEAD = 0.8, 1.25
"""A ratio between these is within the noise."""
BEHIND_MAX = 12
TIMEOUT_S = 600.0


def shape_row(
    mode: str, name: str, ours: Sequence[Sequence[float]], theirs: Sequence[Sequence[float]]
) -> Row:
    """Make a row from the CPU time and the elapsed time of each engine in each round."""
    title = (TYPESCRIPT if mode == "typescript" else PYTHON)[name].title
    figures: dict[str, float] = {}
    notes: list[str] = []
    for index, time in enumerate(("cpu", "elapsed")):
        our_rounds, their_rounds = ([one[index] for one in side] for side in (ours, theirs))
        our_us, their_us = p50(our_rounds), p50(their_rounds)
        figures |= {
            time: median_ratio(their_rounds, our_rounds),
            f"fusee_{time}_us": our_us,
            f"restate_{time}_us": their_us,
        }
        notes.append(f"{duration(our_us)} against {duration(their_us)}")
    text = "CPU {cpu:.2f}, elapsed {elapsed:.2f}".format_map(figures)
    note = "CPU {}; elapsed {}".format(*notes)
    return Row(f"{mode}/{name}", f"{MODES[mode]}: {title}", text, figures, notes=[note])


def count_row(rows: Sequence[Row]) -> Row:
    """Count the comparisons in which Fusee is behind. Only a count of all of them has a bound."""
    ratios = [row.figures["elapsed"] for row in rows if not row.problem]
    behind, missing = sum(ratio < BEHIND for ratio in ratios), len(NAMES) - len(ratios)
    return Row(
        "behind",
        f"comparisons below {BEHIND} in elapsed time",
        f"{behind} of {len(ratios)}",
        {"behind": behind},
        [] if missing else [Limit("behind", "", at_most=BEHIND_MAX)],
        [f"{missing} more were not measured" if missing else "aim 0"],
    )


def _trial(mode: str, names: list[str], options: argparse.Namespace, place: Path) -> list[Row]:
    cache, rounds = options.cache.resolve(), 1 if options.quick else ROUNDS + 1
    command = [sys.executable, "-m", "bench.engines.shapes_trial", cache, mode, rounds, *names]
    try:
        for component in (RESTATE, RESTATE_NODE_SDK if mode == "typescript" else RESTATE_SDK):
            require(component, cache, may_install=not options.no_install)
        if mode == "typescript":
            typescript.build([], cache)
        costs, _, _ = TrialRunner(place, cache).run(command, Costs, TIMEOUT_S)
    except (BenchmarkError, Missing) as error:
        return [failed_row(f"{mode}/{name}", str(error)) for name in names]
    return [shape_row(mode, name, *pair) for name, pair in costs.us.items()]


def measure(options: argparse.Namespace, place: Path, _facts: dict[str, Any]) -> list[Row]:
    """Return a row for each selected comparison, and the count."""
    print("Each ratio is Restate's time over Fusee's: more than 1 is better.\n")
    rows: list[Row] = []
    only = set(options.only or MODES)
    for mode, shapes in SHAPES.items():
        chosen = [name for name in shapes if only & {mode, f"{mode}/{name}"}]
        # Parked runs get a trial of their own, because other loads could evict their code.
        for is_parked, names in groupby(chosen, WAKES.__contains__):
            with progress(mode + ", parked runs" * is_parked):
                rows += _trial(mode, list(names), options, place)
    return [*rows, count_row(rows)]


if __name__ == "__main__":
    parser = new_parser("bench.engines.shapes", __doc__, [*MODES, *NAMES])
    parser.add_argument(
        "--cache", type=Path, default=ROOT / ".fusee-engines", help="install Restate here"
    )
    parser.add_argument("--no-install", action="store_true", help="use only what the cache holds")
    sys.exit(run(parser.parse_args(), measure))
