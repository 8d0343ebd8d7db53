"""One trial of the comparison with Celery. It runs on the Python that has the engine's SDK.

python -m bench.placement.task_trial ENGINE DIRECTORY CACHE BURST PACED
"""

from __future__ import annotations

import asyncio
import importlib
import json
import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import lru_cache
from pathlib import Path

from bench.engines.usage import cpu_s

WORKERS = 4
PRODUCERS = 16
PACED_PER_S = 100
STAMPS_VARIABLE = "BENCH_STAMPS"
DEADLINE_S, POLL_S = 120.0, 0.05

Enqueue = Callable[[int, int], object]
"""Enqueues `task` with these arguments, and returns once that is durable."""


@lru_cache
def _stamps_file() -> int:
    return os.open(os.environ[STAMPS_VARIABLE], os.O_WRONLY | os.O_APPEND)


def task(number: int, sent_ns: int) -> None:
    """The function that both engines run. It notes when and where it started, without a flush."""
    os.write(_stamps_file(), b"%d %d %d %d\n" % (number, sent_ns, time.monotonic_ns(), os.getpid()))


class Producers:
    """Enqueues tasks from threads, and reads the tasks' notes."""

    def __init__(self, enqueue: Enqueue, stamps: Path) -> None:
        self._enqueue, self._stamps, self._sent = enqueue, stamps, 0
        self._threads = ThreadPoolExecutor(PRODUCERS)
        self.pids: set[int] = set()
        """The processes that have run a task."""

    def run(self, count: int, per_s: float | None = None) -> list[tuple[int, int]]:
        """Send tasks at a rate, or as fast as possible. Return when each was sent and started."""
        numbers, began_s = range(self._sent, self._sent + count), time.monotonic()
        self._sent += count
        os.truncate(self._stamps, 0)
        if per_s is None:
            shares = (numbers[first::PRODUCERS] for first in range(PRODUCERS))
            sending = [self._threads.submit(self._send, share) for share in shares]
        else:
            sending = list[Future[None]]()
            for index, number in enumerate(numbers):
                time.sleep(max(0.0, began_s + index / per_s - time.monotonic()))
                sending.append(self._threads.submit(self._send, range(number, number + 1)))
        for one in sending:
            one.result()
        while (text := self._stamps.read_bytes()).count(b"\n") < count:
            if time.monotonic() > began_s + DEADLINE_S:
                raise TimeoutError(f"not all of {count} tasks started within {DEADLINE_S:g} s")
            time.sleep(POLL_S)
        notes = sorted(tuple(map(int, line.split())) for line in text.splitlines())
        if [note[0] for note in notes] != list(numbers):
            raise RuntimeError("a task ran twice; measure on a quieter machine")
        self.pids |= {note[3] for note in notes}
        return [(note[1], note[2]) for note in notes]

    def _send(self, numbers: range) -> None:
        for number in numbers:
            self._enqueue(number, time.monotonic_ns())


def measure(producers: Producers, workers: int, burst: int, paced: int) -> dict[str, object]:
    """Return the rate and the CPU time of a burst, and the waits of tasks at a low rate."""
    deadline_s = time.monotonic() + DEADLINE_S
    while len(producers.pids) < workers:  # The warm-up also waits for workers that start late.
        if time.monotonic() > deadline_s:
            raise TimeoutError(f"only {len(producers.pids)} of {workers} workers run tasks")
        producers.run(burst // 10)
    waits_us = [(started - sent) / 1000 for sent, started in producers.run(paced, PACED_PER_S)]
    before_s = cpu_s()
    sent_ns, started_ns = zip(*producers.run(burst), strict=True)
    return {
        "per_s": burst / (max(started_ns) - min(sent_ns)) * 1e9,
        "cpu_us": (cpu_s() - before_s) / burst * 1e6,
        "waits_us": waits_us,
    }


async def trial(name: str, directory: Path, cache: Path, burst: int, paced: int) -> None:
    """Print the figures of one engine as JSON."""
    engine, _, variant = name.partition("-")
    stamps = directory / "stamps"
    stamps.touch()
    os.environ[STAMPS_VARIABLE] = str(stamps)
    started = importlib.import_module(f"bench.placement.on_{engine}").started
    async with started(variant, directory, cache) as enqueue:
        workers = 3 if variant == "group" else WORKERS
        figures = await asyncio.to_thread(
            measure, Producers(enqueue, stamps), workers, burst, paced
        )
    print(json.dumps(figures))


if __name__ == "__main__":
    name, place, installed, burst, paced = sys.argv[1:]
    asyncio.run(trial(name, Path(place), Path(installed), int(burst), int(paced)))
