"""Compare idle schedules with parked runs, and measure a list of the schedules.

    python -m bench.features.schedules DIR [COUNT]

Each kind is created and parked, and its directory is then opened by a new process, which measures
some idle seconds. The exit code is 1 if the schedules take more memory or CPU than
the runs, beyond the noise, or if the list has loaded a schedule.

The memory that counts is what Python still holds after the idle seconds. The resident size is only
reported, because it also has the freed buffers with which the open read the log's last segment.
"""

from __future__ import annotations

import asyncio
import sys
import time
import tracemalloc
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

from bench.harness.rows import Limit, Row, exit_code, table
from bench.parked import id_of, impatient, resident_mib, until_parked
from fusee import Context, Cron, Engine, workflow

COUNT, COUNT_QUICK = 10_000, 100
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
        runs = engine.runtime.core.table
        figures: dict[str, float] = {
            "open": runs.open_count,
            "idle_cpu_ms": round((time.process_time() - opened_s) * 1e3),
            "grown_mib": round(resident_mib() - before_mib, 1),
            "held_mib": round(tracemalloc.get_traced_memory()[0] / 2**20, 2),
        }
        tracemalloc.stop()
        if kind == "schedules":
            schedules, before_s = engine.schedules, time.process_time()
            figures["listed"] = len(await schedules.list())
            figures["list_cpu_ms"] = round((time.process_time() - before_s) * 1e3)
        figures["in_memory"] = len(runs.open_runs())
    return figures


def idle_figures(directory: Path, kind: str) -> dict[str, float]:
    return asyncio.run(reopen(directory, kind))


def measure(place: Path, *, quick: bool, count: int = COUNT) -> list[Row]:
    """Return the memory and CPU of idle schedules, and the CPU of listing them."""
    count = COUNT_QUICK if quick else count
    figures: dict[str, dict[str, float]] = {}
    for kind in ("runs", "schedules"):
        asyncio.run(fill(place / kind, kind, count))
        with ProcessPoolExecutor(1, get_context("spawn")) as process:
            figures[kind] = process.submit(idle_figures, place / kind, kind).result()
    runs, schedules = figures["runs"], figures["schedules"]

    def row(name: str, what: str, unit: str, noise: float | None) -> Row:
        return Row(
            f"schedules_{name}",
            f"{count:,} idle schedules, and as many parked runs: {what}",
            f"{schedules[name]:g} {unit}, {runs[name]:g} {unit}",
            {"excess": schedules[name] - runs[name]},
            [] if noise is None else [Limit("excess", "excess", at_most=noise, unit=unit)],
        )

    return [
        row("held_mib", "memory that Python holds", "MiB", NOISE_MIB),
        row("grown_mib", "growth of the process by opening", "MiB", None),
        row("idle_cpu_ms", f"CPU in {IDLE_S:g} s", "ms", NOISE_MS),
        Row(
            "schedules_list",
            f"{count:,} idle schedules: CPU of listing them",
            f"{schedules['list_cpu_ms']:,} ms",
            schedules,
            [Limit("listed", "listed", count, count), Limit("in_memory", "loaded", at_most=0)],
        ),
    ]


if __name__ == "__main__":
    size = int(sys.argv[2]) if len(sys.argv) > 2 else COUNT
    rows = measure(Path(sys.argv[1]), quick=False, count=size)
    print(table(rows))
    sys.exit(exit_code(rows))
