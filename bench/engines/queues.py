"""Compare the throughput of Fusee's queue with that of DBOS, at the same durability.

The first run installs DBOS and PostgreSQL. The exit code is 1 unless Fusee has ten times the rate
of DBOS on its better database. bench/METHOD.md has the method.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from bench.engines.catalog import CONTENDERS, Contender
from bench.engines.command import main
from bench.harness.deployment import ROOT, BenchmarkError
from bench.harness.rows import Limit, Row, progress
from bench.harness.stats import median_ratio, p50

NAMES = FUSEE, *_ = "fusee-local", "dbos-sqlite", "dbos-postgresql"
ENGINES = [one for one in CONTENDERS if one.name in NAMES]
RUNS, RUNS_QUICK = 1_000, 200
TRIALS = 3


def trial_rate(name: str, place: Path, cache: Path, runs: int) -> float:
    """Return the runs a second of an engine, from a new process on a new directory."""
    python = sys.executable if name == FUSEE else cache / "dbos-sdk" / "bin" / "python"
    with tempfile.TemporaryDirectory(dir=place) as directory:
        command = [python, "-m", "bench.engines.queue_trial", name, directory, cache, str(runs)]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        raise BenchmarkError(f"a trial of {name} failed: {done.stderr[-2000:]}")
    return float(done.stdout.split()[-1])


def rate_row(engine: Contender, rates: list[float]) -> Row:
    """Return the row of one engine."""
    text = f"{p50(rates):,.0f} ({min(rates):,.0f}-{max(rates):,.0f})"
    return Row(engine.name, f"Queued runs a second: {engine.title}", text, {"rate": p50(rates)})


def measure(
    options: argparse.Namespace, engines: list[Contender], place: Path, facts: dict[str, Any]
) -> list[Row]:
    """Return each engine's rate and, if both were measured, Fusee's over that of DBOS."""
    cache = options.cache
    runs, trials = (RUNS_QUICK, 1) if options.quick else (RUNS, TRIALS)
    rates: dict[Contender, list[float]] = {engine: [] for engine in engines}
    for _ in range(trials):
        for engine in engines:
            with progress(engine.name):
                rates[engine].append(trial_rate(engine.name, place, cache, runs))
    rows = [rate_row(*item) for item in rates.items()]
    if len(rows) > 1 and rows[0].name == FUSEE:
        ours, *theirs = rates.values()
        ratio = median_ratio(ours, max(theirs, key=p50))
        text = "Fusee's rate, relative to DBOS on its faster database"
        limits = [Limit("ratio", "", at_least=10)]
        rows.append(Row("queue_rate", text, f"{ratio:.1f}", {"ratio": ratio}, limits))
    return rows


if __name__ == "__main__":
    sys.exit(main("bench.engines.queues", __doc__, ENGINES, measure))
