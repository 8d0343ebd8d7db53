"""Compare the CPU time of two sides by running both at once on one core. It needs Linux.

A side is a load with a source tree and a Python. The sides take turns on the core every few
milliseconds, so a change in the machine's speed affects both alike. Each repeats its load until the
measurement ends: a side that ran alone for a while would have the core's caches to itself.
"""

from __future__ import annotations

import os
import select
import sys
import tempfile
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean

import msgspec

from bench.harness.deployment import ROOT, TIMEOUT_S, BenchmarkError, ChildProcess, check_source
from bench.harness.loads import Load, Sample


@dataclass(frozen=True)
class Side:
    """What one of the two processes runs."""

    load: Load
    tree: Path = ROOT
    python: str = sys.executable


@dataclass(frozen=True)
class Window:
    """A measurement ends once it has lasted this long and each side has this many samples."""

    seconds: float
    samples: int


def shortened(load: Load) -> Load:
    """Return a load of the same kind that is small enough for a smoke test."""
    runs, steps = max(1, load.runs // 20), min(load.steps, max(10, load.steps // 20))
    return msgspec.structs.replace(load, runs=runs, steps=steps)


QUICK = Window(seconds=0, samples=1)


def mean_cpu_us(samples: Sequence[Sample]) -> float:
    """Return the mean, which includes the full garbage collections that a median would omit."""
    return fmean(sample.cpu_us for sample in samples)


def measure_pair(sides: Sequence[Side], place: Path, window: Window) -> list[list[Sample]]:
    """Start a new process for each side, and return the samples that each took beside the other.

    Raises:
        BenchmarkError: A process failed, gave no sample in time, or imported the wrong Fusee.
    """
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=place)))
        processes = [
            stack.enter_context(closing(_start(side, directory / str(number))))
            for number, side in enumerate(sides)
        ]
        for side, process in zip(sides, processes, strict=True):
            check_source(process.receive(), side.tree)
        for process in processes:
            process.send("begin")
        return _collect(processes, window)


@contextmanager
def on_last_core() -> Generator[None]:
    """Pin this process to the last core for a while. Processes that it starts stay there."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


def _start(side: Side, directory: Path) -> ChildProcess:
    arguments = [
        "-m",
        "bench.harness.loads",
        str(directory),
        msgspec.json.encode(side.load).decode(),
    ]
    with on_last_core():
        return ChildProcess(side.tree, arguments, directory.with_suffix(".log"), side.python)


def _collect(processes: Sequence[ChildProcess], window: Window) -> list[list[Sample]]:
    """Read samples until the window is over. The repetitions that are then under way are lost."""
    samples: dict[ChildProcess, list[Sample]] = {process: [] for process in processes}
    began_s = time.monotonic()
    while True:
        elapsed_s, fewest = time.monotonic() - began_s, min(map(len, samples.values()))
        if elapsed_s >= window.seconds and fewest >= window.samples:
            return list(samples.values())
        if elapsed_s > TIMEOUT_S:
            raise BenchmarkError(f"a side gave only {fewest} samples in {TIMEOUT_S:g} s")
        for process in select.select(processes, [], [], 1.0)[0]:
            samples[process].append(Sample(**process.receive()))
