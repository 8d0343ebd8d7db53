"""Compare a LangGraph graph on Fusee with LangGraph's own checkpointers, at the same durability.

The first run installs them and PostgreSQL. The exit code is 1 unless Fusee is at least as fast as
the checkpointers for SQLite and for PostgreSQL. bench/METHOD.md has the method.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from bench.engines.catalog import GRAPH_CONTENDERS, LANGGRAPH_SDK, Contender
from bench.engines.command import main
from bench.engines.graph_trial import NODES
from bench.harness.deployment import ROOT, BenchmarkError
from bench.harness.rows import Limit, Row, progress
from bench.harness.stats import median_ratio, p50
from bench.reporting.tables import duration

FUSEE, MEMORY, *_ = GRAPH_CONTENDERS
STYLES = ("async", "sync")
TRIALS, RUNS = 5, 10
NO_TRACING = {"LANGSMITH_TRACING": "false", "LANGSMITH_ENDPOINT": "http://127.0.0.1:9"}


def node_us(engine: Contender, style: str, place: Path, cache: Path, runs: int) -> float:
    """Return the time of a node, from a new process on a new directory."""
    python = cache / LANGGRAPH_SDK.name / "bin" / "python"
    with tempfile.TemporaryDirectory(dir=place) as directory:
        arguments = [engine.name, style, directory, str(cache), str(runs)]
        done = subprocess.run(
            [python, "-m", "bench.engines.graph_trial", *arguments],
            cwd=ROOT,
            env=os.environ | NO_TRACING,
            capture_output=True,
            text=True,
            check=False,
        )
    if done.returncode:
        raise BenchmarkError(f"a trial of {engine.name} failed: {done.stderr[-2000:]}")
    return float(done.stdout.split()[-1]) * 1e6


def row_of(engine: Contender, style: str, times: dict[Contender, list[float]]) -> Row:
    """Return the time of a node with one checkpointer, and that time relative to Fusee's."""
    own = times[engine]
    name, text = f"{engine.name}_{style}", f"One of {NODES} {style} nodes: {engine.title}"
    figure, figures = duration(p50(own)), {"node_us": p50(own)}
    if engine == FUSEE or FUSEE not in times:
        return Row(name, text, figure, figures)
    ratio = median_ratio(own, times[FUSEE])
    limits = [] if engine == MEMORY else [Limit("ratio", "", at_least=1)]
    return Row(name, text, f"{figure}; {ratio:.2f} of Fusee's", {**figures, "ratio": ratio}, limits)


def measure(
    options: argparse.Namespace, engines: list[Contender], place: Path, facts: dict[str, Any]
) -> list[Row]:
    """Return a row for each checkpointer and each style of node."""
    trials, runs = (1, 1) if options.quick else (TRIALS, RUNS)
    rows: list[Row] = []
    for style in STYLES:
        times: dict[Contender, list[float]] = {engine: [] for engine in engines}
        for _ in range(trials):
            for engine in engines:
                with progress(f"{engine.name} with {style} nodes"):
                    times[engine].append(node_us(engine, style, place, options.cache, runs))
        rows += [row_of(engine, style, times) for engine in engines]
    return rows


if __name__ == "__main__":
    sys.exit(main("bench.engines.graphs", __doc__, GRAPH_CONTENDERS, measure))
