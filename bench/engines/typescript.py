"""Compare the TypeScript SDK with Fusee in Python, and with the SDKs of DBOS and Restate.

It needs Node and npm, and builds the SDK. The first run installs the other engines. The exit code
is 1 if a bound is missed. bench/METHOD.md has the method.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from bench.deployment import ROOT, BenchmarkError
from bench.engines import host_gains
from bench.engines.catalog import TYPESCRIPT_CONTENDERS, Contender
from bench.engines.command import main
from bench.engines.schedule import TRIAL_TIMEOUT_S, TrialRunner, rotated
from bench.engines.typescript_trial import Memory, Speed
from bench.rows import Limit, Row, progress
from bench.stats import p50, p99
from bench.tables import duration

PYTHON, FUSEE, *RIVALS = TYPESCRIPT_CONTENDERS
MEMORY = Contender("parked", "Fusee", FUSEE.durability)
"""Lets `--only` select the row of memory."""
GAINS = Contender("host-gains", "Fusee", FUSEE.durability)
"""Lets `--only` select the gains over the reference commit."""
MEMORY_TIMEOUT_S = 300.0


class Size(NamedTuple):
    """How much is measured."""

    trials: int
    window_s: float
    runs: int
    parked: tuple[int, int]


FULL, QUICK = Size(3, 1.0, 1_000, (1_000, 100_000)), Size(1, 0.0, 20, (10, 100))


def engine_rows(engine: Contender, trials: list[tuple[Speed, float]], runs: int) -> list[Row]:
    """Return an engine's chain and throughput. Each trial comes with its disk floor in µs."""
    chains = [speed.chain for speed, _ in trials]
    steps_us, rates = [p50(one.gaps_us) for one in chains], [one.steps_per_s for one, _ in trials]
    figures = {
        "p50_us": p50(steps_us),
        "p99_us": p99([gap for one in chains for gap in one.gaps_us]),
        "floor_us": p50([floor_us for _, floor_us in trials]),
        "flushes": p50([one.flushes_per_step for one in chains]),
    }
    chain = Row(
        f"chain_{engine.name}",
        f"A step of a chain, p50: {engine.title}",
        f"{duration(p50(steps_us))} ({duration(min(steps_us))} to {duration(max(steps_us))})",
        figures,
        notes=[
            f"p99 {duration(figures['p99_us'])}, disk floor {duration(figures['floor_us'])}, "
            f"{figures['flushes']:.1f} flushes a step"
        ],
    )
    throughput = Row(
        f"throughput_{engine.name}",
        f"Steps a second in {runs:,} runs of ten: {engine.title}",
        f"{p50(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f})",
        {"rate": p50(rates)},
        notes=[pin for one in engine.components for pin in one.pins],
    )
    return [chain, throughput]


def _ratio(name: str, measure: str, ratio: float, aim: float, **bound: Any) -> Row:
    limits = [Limit("ratio", "", **bound)] if bound else []
    return Row(name, measure, f"{ratio:.2f}", {"ratio": ratio}, limits, [f"aim {aim:g}"])


def ratio_rows(rows: list[Row]) -> Iterator[Row]:
    """Yield the ratios of Fusee in TypeScript to each other engine that has rows."""
    figures = {row.name: row.figures for row in rows}
    if f"chain_{FUSEE.name}" not in figures:
        return
    our_us, our_rate = _speed_of(figures, FUSEE)
    for other in (one for one in (PYTHON, *RIVALS) if f"chain_{one.name}" in figures):
        their_us, their_rate = _speed_of(figures, other)
        chain, throughput = f"chain_over_{other.name}", f"throughput_over_{other.name}"
        rate = f"Fusee's throughput, over that of {other.title}"
        if other is PYTHON:
            text = "A step of a chain in TypeScript, over one in Python"
            yield _ratio(chain, text, our_us / their_us, 1.5, at_most=2.2)
            text = "Throughput in TypeScript, over that in Python"
            yield _ratio(throughput, text, our_rate / their_rate, 0.5, at_least=0.15)
        else:
            text = f"A step of a chain with {other.title}, over one with Fusee"
            yield _ratio(chain, text, their_us / our_us, 3, at_least=1.5)
            yield _ratio(throughput, rate, our_rate / their_rate, 3)


def _speed_of(figures: dict[str, dict[str, float]], engine: Contender) -> tuple[float, float]:
    return figures[f"chain_{engine.name}"]["p50_us"], figures[f"throughput_{engine.name}"]["rate"]


def memory_row(memory: Memory, few: int, many: int) -> Row:
    """Return the growth of Node's resident memory with the number of parked runs."""
    ratio = memory.resident[1] / memory.resident[0]
    resident, heap = (
        " against ".join(f"{size / 2**20:.1f} MiB" for size in reversed(sizes))
        for sizes in (memory.resident, memory.heap)
    )
    return Row(
        MEMORY.name,
        f"Node's resident memory with {many:,} parked runs, over that with {few:,}",
        f"{ratio:.2f}",
        {"ratio": ratio},
        [Limit("ratio", "", at_most=1.2)],
        [f"{resident}; the heap has {heap}"],
    )


def build_sdk() -> str:
    """Compile the SDK, and return the version of Node."""
    package = ROOT / "typescript"
    commands = [["npm", "run", "build"], ["node", "--version"]]
    if not (package / "node_modules").is_dir():
        commands.insert(0, ["npm", "ci"])
    try:
        done = [
            subprocess.run(command, cwd=package, capture_output=True, text=True, check=True)
            for command in commands
        ]
    except FileNotFoundError:
        raise BenchmarkError("this benchmark needs Node 20 or later, with npm") from None
    except subprocess.CalledProcessError as error:
        raise BenchmarkError(f"cannot build the SDK: {error.stdout}{error.stderr}") from None
    return done[-1].stdout.strip()


def measure(
    options: argparse.Namespace, engines: list[Contender], place: Path, facts: dict[str, Any]
) -> list[Row]:
    """Return each engine's figures, Fusee's ratios, the row of memory, and the host's gains."""
    facts["node"] = build_sdk()
    size, runner = QUICK if options.quick else FULL, TrialRunner(place, options.cache)
    command = [sys.executable, "-m", "bench.engines.typescript_trial", options.cache]
    trials: dict[Contender, list[tuple[Speed, float]]] = {
        engine: [] for engine in engines if engine not in (MEMORY, GAINS)
    }
    for number in range(size.trials):
        for engine in rotated(list(trials), number, size.trials):
            with progress(engine.name):
                trial = [*command, "speed", engine.name, size.window_s, size.runs]
                speed, floor_us, _ = runner.run(trial, Speed, TRIAL_TIMEOUT_S)
            trials[engine].append((speed, floor_us))
            facts.setdefault("settings", {})[engine.name] = speed.settings
    pairs = [engine_rows(engine, found, size.runs) for engine, found in trials.items()]
    rows = [chain for chain, _ in pairs] + [throughput for _, throughput in pairs]
    rows += list(ratio_rows(rows))
    if MEMORY in engines:
        with progress(MEMORY.name):
            memory, _, _ = runner.run([*command, "memory", *size.parked], Memory, MEMORY_TIMEOUT_S)
        rows.append(memory_row(memory, *size.parked))
    if GAINS in engines:
        rows += host_gains.measure(place, is_quick=options.quick)
    return rows


if __name__ == "__main__":
    sys.exit(
        main("bench.engines.typescript", __doc__, [*TYPESCRIPT_CONTENDERS, MEMORY, GAINS], measure)
    )
