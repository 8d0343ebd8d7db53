"""What a trial measures. Each phase lasts for a time, so a slow engine does not prolong the run."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from itertools import count, pairwise
from pathlib import Path
from time import perf_counter
from typing import Any

from bench.engines import usage
from bench.engines.step import recording

CHAIN_STEPS = 1000
"""The length of one run of the chain. Runs follow each other until the time is up."""
BURST_STEPS = 10
BURST_RUNS_MIN, BURST_RUNS_MAX = 10, 200
OPEN_LOOP_STEPS = 3
RATES = (10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000)
"""The offered loads, in runs a second."""
LOAD_WINDOWS_MIN = 4
LOAD_RUNS_MIN = 125
"""For each second of the window. Five trials with windows of 0.8 s give a p99 of 500 runs."""
FIRST_WAIT_S = 1.0
"""How long after the end of the lowest load its runs may take."""
BACKLOG_MAX = 0.25
"""The backlog that a higher load may leave behind, as a share of a window."""


class StepsMissing(Exception):
    """The workflows report more steps than the step function saw in this process."""


@dataclass
class Chain:
    """The times between consecutive steps of a lone run."""

    gaps_us: list[float]
    flushes_per_step: float


@dataclass
class Throughput:
    """The rate of many runs at once, and what the engine and its servers used for it."""

    steps_per_s: float
    runs_at_once: int
    cpu_us_per_step: float
    memory_mib: float


def arrivals(rate: float, window_s: float, seed: int) -> list[float]:
    """Return start times within a window: a Poisson process with exactly the expected count.

    Evenly spaced starts could fall in step with an engine's polling interval.
    """
    generator = random.Random(f"{seed}/{rate}")
    return sorted(generator.uniform(0, window_s) for _ in range(max(1, round(rate * window_s))))


def load_s(rate: float, window_s: float) -> float:
    """Return how long a load lasts. A low one lasts longer, to have enough runs for a p99."""
    return window_s * max(LOAD_WINDOWS_MIN, LOAD_RUNS_MIN / rate)


class Phases:
    """Run the phases of one workload. `run` is the method of a started driver for that workload."""

    def __init__(
        self, run: Callable[[int, int], Coroutine[Any, Any, int]], directory: Path
    ) -> None:
        self._run, self._directory, self._numbers = run, directory, count()

    async def chain(self, seconds: float) -> Chain:
        """Run one workflow at a time."""
        gaps_us: list[float] = []
        steps, flushes = 0, usage.disk_flushes(self._directory)
        deadline = perf_counter() + seconds
        while not gaps_us or perf_counter() < deadline:
            # If the time ran out before a second step, a run of two steps still gives a figure.
            if perf_counter() < deadline:
                recording.reset(deadline)
                steps += await self._run_all(1, CHAIN_STEPS)
            else:
                recording.reset()
                steps += await self._run_all(1, 2)
            gaps_us += [(after - before) * 1e6 for before, after in pairwise(recording.stamps)]
        return Chain(gaps_us, (usage.disk_flushes(self._directory) - flushes) / steps)

    async def throughput(self, seconds: float) -> Throughput:
        """Run bursts of workflows, each timed from its first start to its last result.

        Bursts that do not count warm the engine up. They also find how many runs it can finish in
        the time, so that every run that counts is complete, with its start and its result.
        """
        runs, warm_at = BURST_RUNS_MIN, perf_counter() + seconds / 4
        while perf_counter() < warm_at:
            fitting = round(runs * seconds / await self._burst(runs))
            runs = max(BURST_RUNS_MIN, min(BURST_RUNS_MAX, fitting))
        cpu_before = usage.cpu_s()
        bursts = [await self._burst(runs)]
        while sum(bursts) + bursts[-1] / 2 < seconds:
            bursts.append(await self._burst(runs))
        steps = len(bursts) * runs * BURST_STEPS
        cpu_us = (usage.cpu_s() - cpu_before) * 1e6
        return Throughput(steps / sum(bursts), runs, cpu_us / steps, usage.memory_mib())

    async def open_loop(self, starts: list[float], wait_s: float) -> list[float] | None:
        """Start runs on a schedule, whether or not earlier runs have finished.

        Return each run's time from its scheduled start to its last step, in µs. A start that comes
        late counts against the engine. Return None if runs are still open `wait_s` after the
        schedule began; those runs are abandoned, so no phase may follow.
        """
        recording.reset()
        began = perf_counter()
        due: dict[int, float] = {}
        tasks: list[asyncio.Task[int]] = []
        for offset in starts:
            if (early_s := began + offset - perf_counter()) > 0:
                await asyncio.sleep(early_s)
            number = next(self._numbers)
            due[number] = began + offset
            tasks.append(asyncio.create_task(self._run(number, OPEN_LOOP_STEPS)))
        _, pending = await asyncio.wait(tasks, timeout=max(0, began + wait_s - perf_counter()))
        if pending or perf_counter() > began + wait_s:  # A busy loop delays the timeout itself.
            return None
        _check_steps(sum(task.result() for task in tasks))
        return [(recording.last_step_at[number] - at) * 1e6 for number, at in due.items()]

    async def rising_load(self, window_s: float, seed: int) -> dict[int, list[float]]:
        """Return the open-loop latencies by rate, up to the first rate that overloads the engine.

        The lowest load shows how long a run takes without queueing. A higher load is too high if
        runs are still open after its end, that time, and the allowed backlog. It is also too
        high if runs fail, which is how some engines refuse work.
        """
        latencies: dict[int, list[float]] = {}
        grace_s = FIRST_WAIT_S
        for rate in RATES:
            seconds = load_s(rate, window_s)
            try:
                found = await self.open_loop(arrivals(rate, seconds, seed), seconds + grace_s)
            except Exception:
                if not latencies:
                    raise
                break
            if found is None:
                break
            latencies[rate] = found
            grace_s = window_s * BACKLOG_MAX + max(latencies[RATES[0]]) / 1e6
        return latencies

    async def _burst(self, runs: int) -> float:
        recording.reset()
        began = perf_counter()
        await self._run_all(runs, BURST_STEPS)
        return perf_counter() - began

    async def _run_all(self, runs: int, steps: int) -> int:
        calls = (self._run(next(self._numbers), steps) for _ in range(runs))
        return _check_steps(sum(await asyncio.gather(*calls)))


def _check_steps(reported: int) -> int:
    if len(recording.stamps) < reported:
        raise StepsMissing(
            f"the workflows report {reported} steps, but {len(recording.stamps)} ran in this "
            "process; a group may have changed its primary"
        )
    return reported
