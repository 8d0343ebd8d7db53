"""A process that hosts one Fusee engine and runs measurements on request.

    python -m bench.harness.worker DIRECTORY [NAME a=HOST:PORT b=HOST:PORT c=HOST:PORT]

DIRECTORY may be the URL of a server. The variable BENCH_BACKUP names a directory for a backup, and
BENCH_CONFIG names a configuration file.

Each line of standard input is a JSON list: the name of a `Worker` method and its arguments. The
result goes to standard output as one line of JSON. The engine closes when the input ends.

The worker uses only Fusee's public API, so the same file drives every commit.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
import time
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any

import fusee
from bench.harness.payloads import Order, State, order
from bench.harness.stats import gaps, p50
from fusee import Cluster, Context, Engine, Signal, Workflow, workflow

RUN_STEPS = 10
"""Steps in each run of a throughput measurement."""
WAVE_RUNS = 1000
"""How many of the runs that stay open start at once."""
REQUEST_BYTES_MAX = 1 << 20

stamps: list[int] = []
"""The time of each call of a measured step in this process, in ns."""
never = Signal[None]("never")


async def increment(value: int) -> int:
    """Record the time, so that timings come from inside the step, and return the next value."""
    stamps.append(time.perf_counter_ns())
    return value + 1


async def pay(value: Order) -> Order:
    """Record the time, and return a changed order."""
    stamps.append(time.perf_counter_ns())
    return value.model_copy(update={"state": State.PAID})


@workflow
async def chain(ctx: Context, steps: int) -> int:
    """Run steps that each take the result of the one before."""
    value = 0
    for _ in range(steps):
        value = await ctx.step(increment, value)
    return value


@workflow
async def order_chain(ctx: Context, steps: int) -> None:
    """Pass an order from step to step."""
    value = order()
    for _ in range(steps):
        value = await ctx.step(pay, value)


@workflow
async def waiting(ctx: Context) -> None:
    """Run a step and stay open."""
    await ctx.step(increment, 0)
    await ctx.wait_for(never)


async def process_id() -> int:
    """Return the ID of the process that runs this step."""
    return os.getpid()


@workflow
async def locate(ctx: Context) -> int:
    """Return the process ID of the primary."""
    return await ctx.step(process_id)


def open_engine(directory: str, cluster: Cluster | None, *more: Workflow[Any, Any]) -> Engine:
    """Return an engine with default settings. Entering it waits until it answers calls."""
    workflows = [chain, order_chain, waiting, locate, *more]
    given = {name: os.environ.get(f"BENCH_{name.upper()}") for name in ("backup", "config")}
    options: dict[str, Any] = {name: value for name, value in given.items() if value}
    return Engine.open(directory, workflows=workflows, cluster=cluster, wait="ready", **options)


def run_ids() -> Iterator[str]:
    """Return workflow IDs that no other process of the group uses."""
    prefix = os.urandom(4).hex()
    return (f"{prefix}-{number}" for number in count())


class Worker:
    """The measurements. One returns None unless each step ran once, in this process.

    That happens when a busy machine makes a group change its primary during a measurement.
    """

    more_workflows: tuple[Workflow[Any, Any], ...] = ()

    def __init__(self, engine: Engine) -> None:
        self._engine, self._ids = engine, run_ids()

    async def source(self) -> str:
        """Return the directory from which Fusee was imported."""
        return str(Path(fusee.__file__).parents[1])

    async def primary(self) -> int:
        """Return the process ID of the primary."""
        return await self._engine.run(locate, next(self._ids))

    async def cpu_s(self) -> float:
        """Return the CPU time of all threads of this process."""
        return time.process_time()

    async def commit(self) -> float:
        """Start a run and return the monotonic time at which the start was committed."""
        await self._engine.start(chain, next(self._ids), 0)
        return time.clock_gettime(time.CLOCK_MONOTONIC)

    async def chain_us(self, steps: int) -> float | None:
        """Return the median time from one step of a run to the next."""
        return await self._step_p50_us(chain, steps)

    async def order_chain_us(self, steps: int) -> float | None:
        """Return the same median for steps that take and return an order."""
        return await self._step_p50_us(order_chain, steps)

    async def _step_p50_us(self, steps_of: Workflow[Any, Any], steps: int) -> float | None:
        stamps.clear()
        await self._engine.run(steps_of, next(self._ids), steps)
        return p50(gaps(stamps)) / 1000 if len(stamps) == steps else None

    async def keep_open(self, runs: int) -> int:
        """Start runs that stay open until there are so many, and return how many were started."""
        missing = max(0, runs - (await self._engine.count("status = 'running'")).total)
        for first in range(0, missing, WAVE_RUNS):
            wave = range(min(WAVE_RUNS, missing - first))
            await asyncio.gather(*(self._engine.start(waiting, next(self._ids)) for _ in wave))
        return missing

    async def steps_per_s(self, runs: int) -> float | None:
        """Start runs all at once and return the rate from the first start to the last result."""
        stamps.clear()
        started = time.perf_counter()
        await asyncio.gather(
            *(self._engine.run(chain, next(self._ids), RUN_STEPS) for _ in range(runs))
        )
        rate = runs * RUN_STEPS / (time.perf_counter() - started)
        return rate if len(stamps) == runs * RUN_STEPS else None


async def serve(directory: str, cluster: Cluster | None, kind: type[Worker]) -> None:
    """Open the engine and answer requests until standard input ends."""
    requests = asyncio.StreamReader(REQUEST_BYTES_MAX)
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(requests), sys.stdin
    )
    async with open_engine(directory, cluster, *kind.more_workflows) as engine:
        worker = kind(engine)
        async for line in requests:
            method, *args = json.loads(line)
            print(json.dumps(await getattr(worker, method)(*args)), flush=True)


def main(kind: type[Worker] = Worker) -> None:
    """Read the command line and serve."""
    directory, *group = sys.argv[1:]
    replicas = {name: address for name, _, address in (one.partition("=") for one in group[1:])}
    asyncio.run(serve(directory, Cluster(group[0], replicas) if group else None, kind))


if __name__ == "__main__":
    main()
