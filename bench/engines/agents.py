"""Compare the time that Fusee adds to an agent with what DBOS adds, at the same durability.

The first run installs DBOS, the agent frameworks and PostgreSQL. The exit code is 1 if Fusee's
time over that of DBOS on its better database misses its bound. bench/METHOD.md has the method.
"""

from __future__ import annotations

import argparse
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

from bench.agent_loops import FRAMEWORKS
from bench.engines.catalog import CONTENDERS, DBOS_AGENTS_SDK, Contender
from bench.engines.command import main
from bench.engines.queues import FUSEE, NAMES
from bench.features.agents import TURNS, TURNS_QUICK, Samples, trial
from bench.harness.deployment import BenchmarkError
from bench.harness.rows import Limit, Row, no_worse, progress
from bench.harness.stats import p50

ENGINES = [replace(one, sdk=one.sdk and DBOS_AGENTS_SDK) for one in CONTENDERS if one.name in NAMES]
PAIRS = 5


def added_row(framework: str, engine: Contender, samples: Samples, turns: int) -> Row:
    """Return the milliseconds that one engine adds to a turn."""
    plain, durable = (
        [one["elapsed"] * 1000 / turns for one in samples[side]] for side in ("plain", "durable")
    )
    added = [ours - theirs for ours, theirs in zip(durable, plain, strict=True)]
    return Row(
        f"{framework}_{engine.name}",
        f"{FRAMEWORKS[framework]}: time added to each of {turns} turns by {engine.title}",
        f"{p50(added):.1f} ms ({min(added):.1f} to {max(added):.1f})",
        {"added_ms": p50(added)},
        notes=[f"a turn takes {p50(plain):.1f} ms without an engine"],
    )


def ratio_row(framework: str, fusee: Row, *dbos: Row) -> Row:
    """Return what Fusee adds over the least that DBOS adds."""
    least_ms = min(row.figures["added_ms"] for row in dbos)
    if least_ms <= 0:
        raise BenchmarkError("DBOS seems to add no time; measure again on an idle machine")
    ratio = fusee.figures["added_ms"] / least_ms
    text = f"{FRAMEWORKS[framework]}: time added by Fusee, relative to DBOS at its fastest"
    third = Limit("ratio", "", at_most=0.333)
    limits = [no_worse("ratio", 0.62) if framework == "pydantic_ai" else third]
    return Row(f"{framework}_added", text, f"{ratio:.2f}", {"ratio": ratio}, limits)


def measure(
    options: argparse.Namespace, engines: list[Contender], place: Path, facts: dict[str, Any]
) -> list[Row]:
    """Return, for each framework, what each engine adds and, if both were measured, the ratio."""
    cache = options.cache
    pairs, turns = (1, TURNS_QUICK) if options.quick else (PAIRS, TURNS)
    rows: list[Row] = []
    for framework in FRAMEWORKS:
        added: list[Row] = []
        for engine in engines:
            python = cache / engine.sdk.name / "bin" / "python" if engine.sdk else sys.executable
            with progress(f"{framework} on {engine.name}"):
                samples = trial(
                    framework, engine.name, place, pairs, turns, python=python, cache=cache
                )
            added.append(added_row(framework, engine, samples, turns))
        rows += added
        if len(engines) > 1 and engines[0].name == FUSEE:
            rows.append(ratio_row(framework, *added))
    return rows


if __name__ == "__main__":
    sys.exit(main("bench.engines.agents", __doc__, ENGINES, measure))
