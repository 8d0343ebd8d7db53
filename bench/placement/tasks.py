"""Compare the tasks a second, and the time from enqueue to start, with those of Celery on Redis."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import NamedTuple

import msgspec

from bench.engines.catalog import Contender
from bench.harness.deployment import ROOT, BenchmarkError
from bench.harness.rows import Limit, Row, checked, failed_row, progress
from bench.harness.stats import median_ratio, p50, p99

TRIALS = 3
SIZES, SIZES_QUICK = (2_000, 300), (200, 20)
"""The tasks of a trial's burst, and those that it sends at a low rate."""


class Comparison(NamedTuple):
    """One of Fusee's contenders, those of Celery that it is compared with, and the bounds."""

    name: str
    title: str
    engine: str
    rivals: str = "celery-"
    rate_min: float = 0
    wait_max: float = 0


COMPARISONS = (
    Comparison("task", "of the served pool / Celery's best", "fusee-served", "celery-", 1.1, 1.1),
    Comparison("unpooled", "without a pool / Celery's best", "fusee-unpooled", rate_min=1.8),
    Comparison("group", "of three replicas / Celery's best", "fusee-group"),
    Comparison("django", "of Django's tasks / Celery's prefork", "django-tasks", "celery-prefork"),
)


class Trial(msgspec.Struct):
    """What `task_trial` prints."""

    per_s: float
    cpu_us: float
    waits_us: list[float]


def run_trial(engine: Contender, place: Path, cache: Path, sizes: Sequence[int]) -> Trial:
    """Measure an engine in new processes, on a new directory."""
    python = cache / engine.sdk.name / "bin" / "python" if engine.sdk else sys.executable
    place.chmod(0o711)  # Under root, PostgreSQL runs as another user.
    with tempfile.TemporaryDirectory(dir=place) as directory:
        arguments = map(str, (engine.name, directory, cache, *sizes))
        command = [python, "-m", "bench.placement.task_trial", *arguments]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        raise BenchmarkError(f"a trial of {engine.name} failed: {done.stderr[-2000:]}")
    return msgspec.json.decode(done.stdout, type=Trial)


def engine_row(engine: Contender, trials: Sequence[Trial]) -> Row:
    """Return the median rate of an engine, and the percentiles of the waits of all its trials."""
    rates = [trial.per_s for trial in trials]
    waits_us = [wait for trial in trials for wait in trial.waits_us]
    cpu_us = p50([trial.cpu_us for trial in trials])
    return Row(
        engine.name,
        f"tasks a second: {engine.title}",
        f"{p50(rates):,.0f} ({min(rates):,.0f}-{max(rates):,.0f})",
        {"per_s": p50(rates), "p50_us": p50(waits_us), "p99_us": p99(waits_us), "cpu_us": cpu_us},
        notes=[f"CPU of a task: {cpu_us:,.0f} µs"],
    )


def wait_row(rates: Row) -> Row:
    """Return an engine's time from enqueue to start as a row of its own."""
    waits = {key: rates.figures[key] for key in ("p50_us", "p99_us")}
    text = ", ".join(f"{wait_us / 1000:.1f} ms" for wait_us in waits.values())
    return Row(f"{rates.name}_wait", "  its time from enqueue to start: p50, p99", text, waits)


def comparison(trials: Mapping[str, Sequence[Trial]]) -> list[Row]:
    """Compare Fusee's figures with Celery's best, in the trials of each round."""
    rows: list[Row] = []
    for one in COMPARISONS:
        theirs = [found for name, found in trials.items() if name.startswith(one.rivals)]
        if one.engine in trials and theirs:
            rows += _compared(one, trials[one.engine], theirs)
    return rows


def _compared(one: Comparison, ours: Sequence[Trial], theirs: list[Sequence[Trial]]) -> list[Row]:
    def ratios(figure: Callable[[Trial], float]) -> list[float]:
        return [median_ratio(list(map(figure, ours)), list(map(figure, pool))) for pool in theirs]

    rate = min(ratios(lambda trial: trial.per_s))
    median = max(ratios(lambda trial: p50(trial.waits_us)))
    tail = max(ratios(lambda trial: p99(trial.waits_us)))
    rate_limits = [Limit("ratio", "", at_least=one.rate_min)] if one.rate_min else []
    wait_limits = [Limit("p50_ratio", "p50", at_most=one.wait_max)] if one.wait_max else []
    return [
        Row(f"{one.name}_rate", f"rate {one.title}", f"{rate:.2f}", {"ratio": rate}, rate_limits),
        Row(
            f"{one.name}_wait",
            "  its time to start, relative: p50, p99",
            f"{median:.2f}, {tail:.2f}",
            {"p50_ratio": median, "p99_ratio": tail},
            wait_limits,
        ),
    ]


def measure(engines: Sequence[Contender], place: Path, cache: Path, *, quick: bool) -> list[Row]:
    """Give the engines their trials in turn. One that fails gets a failed row, and no more."""
    sizes, count = (SIZES_QUICK, 1) if quick else (SIZES, TRIALS)
    trials: dict[Contender, list[Trial]] = {engine: [] for engine in engines}
    rows: dict[str, Row] = {}
    for engine in list(engines) * count:
        if engine.name in rows and rows[engine.name].problem:
            continue
        with progress(engine.name):
            try:
                trials[engine].append(run_trial(engine, place, cache, sizes))
                rows[engine.name] = checked(engine_row(engine, trials[engine]))
            except BenchmarkError as error:
                rows[engine.name] = failed_row(engine.name, str(error))
    shown = ([row] if row.problem else [row, wait_row(row)] for row in rows.values())
    complete = {one.name: found for one, found in trials.items() if not rows[one.name].problem}
    return [*chain.from_iterable(shown), *comparison(complete)]
