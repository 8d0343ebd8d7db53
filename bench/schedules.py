"""Compare idle schedules with parked runs, and measure a list of the schedules.

    python -m bench.schedules DIR [COUNT]

Each kind is created and parked, and its directory is then opened by a new process, which measures
some idle seconds. The exit code is 1 if the schedules take more memory or CPU than
the runs, beyond the noise, or if the list has loaded a schedule.

The memory that counts is what Python still holds after the idle seconds. The resident size is only
reported, because it also has the freed buffers with which the open read the log's last segment.
"""

from __future__ import annotations

import asyncio
import json
import sys
import time
import tracemalloc
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

from bench.parked import id_of, impatient, resident_mib, until_parked
from fusee import Context, Cron, Engine, workflow

COUNT = 10_000
CALLERS = 500
IDLE_S = 3.0
NOISE_MIB, NOISE_MS = 0.25, 30.0


@workflow
async def sleeper(ctx: Context) -> None:
    await ctx.sleep("30d")


async def fill(directory: Path, kind: str, count: int) -> None:
    leap_day = Cron("30 2 29 2 *", "Europe/Berlin")
    async with impatient(directory, [sleeper]) as engine:
        for first in range(0, count, CALLERS):
            names = [id_of(kind, n) for n in range(first, min(first + CALLERS, count))]
            if kind == "runs":
                await asyncio.gather(*(engine.start(sleeper, name) for name in names))
            else:
                await asyncio.gather(*(engine.schedules.put(n, leap_day, sleeper) for n in names))
            await until_parked(engine)


async def reopen(directory: Path, kind: str) -> dict[str, float]:
    tracemalloc.start()
    before_mib = resident_mib()
    async with Engine.open(directory, workflows=[sleeper]) as engine:
        opened_s = time.process_time()
        await asyncio.sleep(IDLE_S)
        table = engine.runtime.core.table
        figures: dict[str, float] = {
            "open": table.open_count,
            "idle_cpu_ms": round((time.process_time() - opened_s) * 1e3),
            "grown_mib": round(resident_mib() - before_mib, 1),
            "held_mib": round(tracemalloc.get_traced_memory()[0] / 2**20, 2),
        }
        tracemalloc.stop()
        if kind == "schedules":
            schedules, before_s = engine.schedules, time.process_time()
            figures["listed"] = len(await schedules.list())
            figures["list_cpu_ms"] = round((time.process_time() - before_s) * 1e3)
        figures["in_memory"] = len(table.open_runs())
    return figures


def measure(directory: Path, kind: str) -> dict[str, float]:
    return asyncio.run(reopen(directory, kind))


def main() -> None:
    count = int(sys.argv[2]) if len(sys.argv) > 2 else COUNT
    figures: dict[str, dict[str, float]] = {}
    for kind in ("runs", "schedules"):
        directory = Path(sys.argv[1]) / kind
        asyncio.run(fill(directory, kind, count))
        with ProcessPoolExecutor(1, get_context("spawn")) as process:
            figures[kind] = process.submit(measure, directory, kind).result()
    print(json.dumps(figures))
    runs, schedules = figures["runs"], figures["schedules"]
    sys.exit(
        schedules["held_mib"] > runs["held_mib"] + NOISE_MIB
        or schedules["idle_cpu_ms"] > runs["idle_cpu_ms"] + NOISE_MS
        or (schedules["listed"], schedules["in_memory"]) != (count, 0)
    )


if __name__ == "__main__":
    main()
