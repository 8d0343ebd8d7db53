"""Cancel many parked runs, and compare the growth of memory with the engine's budget for runs.

    python -m bench.features.cancel DIR [COUNT]

Each run is replayed, calls one cleanup step and ends. The exit code is 1 if the resident memory
grew by more than the budget.
"""

from __future__ import annotations

import asyncio
import json
import sys
import time
from pathlib import Path

from bench.parked import id_of, impatient, resident_mib, until, until_parked
from fusee import Context, Engine, workflow
from fusee.base.limits import MIB
from fusee.runtime.config import EngineConfig

RUNS = 10_000
CALLERS = 500
"""How many starts or cancellations are in progress at a time."""


async def release() -> None:
    """The cleanup step."""


@workflow
async def booking(ctx: Context) -> None:
    try:
        await ctx.sleep("30d")
    finally:
        await ctx.step(release)


def waves(count: int) -> list[list[str]]:
    ids = [id_of("booking", number) for number in range(count)]
    return [ids[first : first + CALLERS] for first in range(0, count, CALLERS)]


async def cancel_all(engine: Engine, count: int) -> None:
    for wave in waves(count):
        await asyncio.gather(*(engine.get(booking, one).cancel() for one in wave))
    await until(lambda: not engine.runtime.core.table.open_count)


async def measure(directory: Path, count: int) -> dict[str, float]:
    """Park `count` runs, then cancel them while sampling the resident memory."""
    async with impatient(directory, [booking]) as engine:
        for wave in waves(count):
            await asyncio.gather(*(engine.start(booking, one) for one in wave))
            await until_parked(engine)
        before_mib = peak_mib = resident_mib()
        before_s = time.process_time()
        cancelling = asyncio.create_task(cancel_all(engine, count))
        while not cancelling.done():
            await asyncio.wait([cancelling], timeout=0.01)
            peak_mib = max(peak_mib, resident_mib())
        await cancelling
        cpu_s = time.process_time() - before_s
        cancelled = (await engine.count("status = 'cancelled'")).total
    assert cancelled == count, f"only {cancelled} runs were cancelled"
    return {
        "runs": count,
        "grown_mib": round(peak_mib - before_mib, 1),
        "budget_mib": EngineConfig().memory_bytes / MIB,
        "cpu_us_per_run": round(cpu_s / count * 1e6),
    }


def main() -> None:
    count = int(sys.argv[2]) if len(sys.argv) > 2 else RUNS
    figures = asyncio.run(measure(Path(sys.argv[1]), count))
    print(json.dumps(figures))
    sys.exit(figures["grown_mib"] > figures["budget_mib"])


if __name__ == "__main__":
    main()
