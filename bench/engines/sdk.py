"""Compare the SDK of a language with Fusee in Python, and with other engines' SDKs.

Each language has a module such as `go.py`, with its `Language`, and a program for each engine,
which `sdk_trial.py` describes. bench/METHOD.md has the method.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import zip_longest
from pathlib import Path
from typing import Any, NamedTuple

from bench.engines.catalog import PYTHON, Contender
from bench.engines.schedule import TRIAL_TIMEOUT_S, TrialRunner, rotated
from bench.engines.sdk_trial import ORDERS_KB, Memory, Speed, runs_with
from bench.harness.deployment import BenchmarkError
from bench.harness.rows import Limit, Row, progress
from bench.harness.stats import median_ratio, p50, p99
from bench.reporting.tables import duration

MEMORY = Contender("parked", "Fusee", PYTHON.durability)
"""Lets `--only` select the rows of memory and threads."""
MEMORY_TIMEOUT_S = 900.0
RUNS_MAX = {"temporal": 50}
"""By driver, a limit on `Size.runs`. A trial of the full size would take minutes."""


class Target(NamedTuple):
    """What a ratio should reach. Without a bound, it is only reported."""

    aim: float | None = None
    at_most: float | None = None
    at_least: float | None = None


OVER_RESTATE = {
    "throughput_over_restate": Target(3, at_least=1.15),
    "order_1kb_over_restate": Target(2, at_least=1.2),
    "order_10kb_over_restate": Target(1.5, at_least=0.9),
}
"""The targets of every language."""
TARGETS = {
    **OVER_RESTATE,
    "chain": Target(1.3, at_most=2.2),
    "chain_lead": Target(4, at_least=2),
    "cpu": Target(0.4, at_most=1),
    "memory": Target(at_most=1.2),
    "threads": Target(at_most=1.2),
}
"""The targets of a compiled language. Other ratios are only reported."""


class Language(NamedTuple):
    """What the comparison needs to know about one language."""

    title: str
    runtime: str
    """What the rows of memory call its process."""
    contenders: Sequence[Contender]
    """Fusee first, and then the other engines."""
    build: Callable[[list[str], Path], dict[str, str]]
    """Builds Fusee's program and those of the given drivers, with the cache. Returns versions."""
    command: Callable[[str, Path], list[str]]
    """Takes a driver and the cache, and returns the command of its program."""
    targets: Mapping[str, Target] = TARGETS
    memory_options: Sequence[str] = ()
    """Further options for the language's runtime in the trial of memory."""

    @property
    def choices(self) -> list[Contender]:
        """What `--only` can select."""
        return [PYTHON, *self.contenders, MEMORY]

    def row(self, target: str, name: str, measure: str, ratio: float, *notes: str) -> Row:
        """Return the row of a ratio, with the bound and the aim of its target."""
        aim, at_most, at_least = self.targets.get(target, Target())
        limits = [Limit("ratio", "", at_most, at_least)] if at_most or at_least else []
        aims = [f"aim {aim:g}"] if aim else []
        return Row(name, measure, f"{ratio:.2f}", {"ratio": ratio}, limits, [*aims, *notes])


class Size(NamedTuple):
    """How much is measured."""

    trials: int
    window_s: float
    runs: int
    parked: tuple[int, int]

    def runs_of(self, engine: Contender) -> int:
        """Return the number of runs in the engine's bursts, and of steps in its chains."""
        return min(self.runs, RUNS_MAX.get(engine.driver, self.runs))


FULL, QUICK = Size(3, 1.0, 1_000, (1_000, 100_000)), Size(1, 0.0, 20, (10, 100))


def engine_rows(engine: Contender, trials: list[tuple[Speed, float]], runs: int) -> list[Row]:
    """Return an engine's chain and throughputs. Each trial comes with its disk floor in µs."""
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
        f"Time of a step in a chain, p50: {engine.title}",
        f"{duration(p50(steps_us))} ({duration(min(steps_us))} to {duration(max(steps_us))})",
        figures,
        notes=[
            f"p99 {duration(figures['p99_us'])}, disk floor {duration(figures['floor_us'])}, "
            f"{figures['flushes']:.1f} flushes a step"
        ],
    )
    rows = [chain, _rate_row("throughput", f"{runs:,} runs of ten steps", engine, rates)]
    rows[1].notes = [pin for one in engine.components for pin in one.pins]
    for kb in trials[0][0].order_steps_per_s:
        load = f"{runs_with(kb, runs):,} runs of ten steps with an order of {kb} KB"
        rates = [speed.order_steps_per_s[kb] for speed, _ in trials]
        rows.append(_rate_row(f"order_{kb}kb", load, engine, rates))
    return rows


def _rate_row(name: str, load: str, engine: Contender, rates: list[float]) -> Row:
    return Row(
        f"{name}_{engine.name}",
        f"Steps a second in {load}: {engine.title}",
        f"{p50(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f})",
        {"rate": p50(rates)},
    )


def ratio_rows(language: Language, trials: Mapping[Contender, Sequence[Speed]]) -> Iterator[Row]:
    """Yield the ratios of Fusee in the language to each other engine that has trials.

    Each is the median of the ratios of the two engines' trials in the same round.
    """
    fusee, *rivals = language.contenders
    if fusee not in trials:
        return
    our_us, our_rates = _speed_of(trials[fusee])
    for other in (one for one in (PYTHON, *rivals) if one in trials):
        their_us, their_rates = _speed_of(trials[other])
        rate_ratio = median_ratio(our_rates, their_rates)
        chain, throughput = f"chain_over_{other.name}", f"throughput_over_{other.name}"
        if other is PYTHON:
            text = f"Time of a step in {language.title}, relative to Python"
            yield language.row("chain", chain, text, median_ratio(our_us, their_us))
            text = f"Throughput in {language.title}, relative to Python"
            yield language.row("throughput", throughput, text, rate_ratio)
        else:
            text = f"Time of a step with {other.title}, relative to Fusee"
            yield language.row("chain_lead", chain, text, median_ratio(their_us, our_us))
            text = f"Fusee's throughput, relative to {other.title}"
            target = f"throughput_over_{other.driver}"
            yield language.row(target, throughput, text, rate_ratio)
        for kb in ORDERS_KB:
            if all(kb in trials[one][0].order_steps_per_s for one in (fusee, other)):
                rates = ([t.order_steps_per_s[kb] for t in trials[one]] for one in (fusee, other))
                ratio = median_ratio(*rates)
                text = f"Fusee's throughput with an order of {kb} KB, relative to {other.title}"
                over = f"order_{kb}kb_over_"
                yield language.row(over + other.driver, over + other.name, text, ratio)


def _speed_of(trials: Sequence[Speed]) -> tuple[list[float], list[float]]:
    return [p50(one.chain.gaps_us) for one in trials], [one.steps_per_s for one in trials]


def cpu_rows(language: Language, trials: list[Speed]) -> Iterator[Row]:
    """Yield the CPU time of the SDK's process over that of its host, for both loads."""
    for load, step in (("chain", "a step of a chain"), ("burst", "a step in concurrent runs")):
        sdk_us, host_us = ([one.cpu_us[load][side] for one in trials] for side in (0, 1))
        text = f"The SDK's CPU for {step}, relative to its host's"
        note = f"{duration(p50(sdk_us))} against {duration(p50(host_us))}"
        yield language.row("cpu", f"cpu_{load}", text, median_ratio(sdk_us, host_us), note)


def memory_rows(language: Language, memory: Memory, few: int, many: int) -> Iterator[Row]:
    """Yield the growth of the program's memory and threads with the number of parked runs."""
    resident, heap = (
        " against ".join(f"{size / 2**20:.1f} MiB" for size in reversed(sizes))
        for sizes in (memory.resident, memory.heap)
    )
    text = f"{language.runtime}'s resident memory with {many:,} parked runs, relative to {few:,}"
    ratio = memory.resident[1] / memory.resident[0]
    yield language.row("memory", MEMORY.name, text, ratio, f"{resident}; the heap has {heap}")
    text = f"{language.runtime}'s threads with {many:,} parked runs, relative to {few:,}"
    first, last = memory.threads
    yield language.row("threads", "parked_threads", text, last / first, f"{last} against {first}")


def run_build(folder: Path, *command: str) -> str:
    """Run a command of a language's build, and return its output."""
    try:
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True)
    except FileNotFoundError:
        raise BenchmarkError(f"this benchmark needs {command[0]} on the PATH") from None
    except subprocess.CalledProcessError as error:
        raise BenchmarkError(f"cannot build in {folder}: {error.stdout}{error.stderr}") from None
    return done.stdout.strip()


def measure(
    language: Language,
    options: argparse.Namespace,
    engines: list[Contender],
    place: Path,
    facts: dict[str, Any],
) -> list[Row]:
    """Return each engine's figures, Fusee's ratios, and the rows of CPU, memory and threads."""
    cache, fusee = options.cache, language.contenders[0]
    facts |= language.build([one.driver for one in language.contenders if one in engines], cache)
    size, runner = QUICK if options.quick else FULL, TrialRunner(place, cache)
    command = [sys.executable, "-m", "bench.engines.sdk_trial", cache]
    trials: dict[Contender, list[tuple[Speed, float]]] = {
        engine: [] for engine in (PYTHON, *language.contenders) if engine in engines
    }
    facts["window_s"] = size.window_s
    for number in range(size.trials):
        for engine in rotated(list(trials), number, size.trials):
            program = [] if engine is PYTHON else language.command(engine.driver, cache)
            trial = ["speed", engine.driver, size.window_s, size.runs_of(engine), *program]
            with progress(engine.name):
                speed, floor_us, _ = runner.run([*command, *trial], Speed, TRIAL_TIMEOUT_S)
            trials[engine].append((speed, floor_us))
            facts.setdefault("settings", {})[engine.name] = speed.settings
    lists = [engine_rows(engine, found, size.runs_of(engine)) for engine, found in trials.items()]
    rows = [row for alike in zip_longest(*lists) for row in alike if row]
    speeds = {engine: [speed for speed, _ in found] for engine, found in trials.items()}
    rows += ratio_rows(language, speeds)
    if fusee in trials:
        rows += cpu_rows(language, speeds[fusee])
    if MEMORY in engines:
        runtime, *arguments = language.command(fusee.driver, cache)
        trial = ["memory", *size.parked, runtime, *language.memory_options, *arguments]
        with progress(MEMORY.name):
            memory, _, _ = runner.run([*command, *trial], Memory, MEMORY_TIMEOUT_S)
        rows += memory_rows(language, memory, *size.parked)
    return rows
