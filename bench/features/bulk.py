"""Check that bulk calls scale: `python -m bench.features.bulk [COUNT]`.

Prints the time of each call on COUNT runs, over that on a tenth as many, and exits with 1 if one
misses its bound. COUNT is 10,000 by default. Each time is the least of three trials on a new
directory.

Every call finds its runs in the same state at both sizes: stored, and parked unless they are held.
Its time includes the work that it leaves behind: the runs' next turns, and the store's update.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import sys
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

from bench.harness.rows import Limit, Row, exit_code, no_worse, table
from bench.parked import id_of, until
from fusee import BulkResult, Context, Engine, workflow

if TYPE_CHECKING:
    from collections.abc import Awaitable

COUNT, COUNT_QUICK = 10_000, 200
TRIALS = 3
outages: list[str] = []


async def charge() -> None:
    if outages:
        raise ConnectionError(outages[0])


@workflow
async def order(ctx: Context) -> None:
    await ctx.step(charge)
    await ctx.wait_for("never")


@workflow(hold_on=(ConnectionError,))
async def invoice(ctx: Context) -> None:
    if outages:
        raise ConnectionError(outages[0])


async def finish_work(engine: Engine) -> None:
    """Wait until no run has a turn to take or a step in flight, and the store has caught up."""
    core = engine.runtime.core
    while core.ready or any(run.in_flight for run in core.table.open_runs()):  # noqa: ASYNC110
        await asyncio.sleep(0.001)
    await engine.count("id = 'none'")


async def park_all(engine: Engine) -> None:
    """Park the waiting runs now, which the engine would do only after they have waited for 5 s."""
    runs, parking = engine.runtime.core.table, engine.runtime.scheduler.parking
    await finish_work(engine)
    while not all(run.held for run in runs.open_runs()):
        parking.begin_pass()
        parking.scan(runs.open_count)
        await asyncio.sleep(0.01)
        await finish_work(engine)


async def times_s(directory: str, count: int) -> dict[str, float]:
    """Return the time of each call on `count` runs."""
    times: dict[str, float] = {}

    async def measure_call(name: str, call: Awaitable[BulkResult]) -> None:
        await park_all(engine)
        gc.collect()  # Otherwise the call would pay for the objects of the one before it.
        began_s = time.perf_counter()
        result = await call
        await finish_work(engine)
        times[name] = time.perf_counter() - began_s
        assert result.done == count, (name, result)

    async with Engine.open(directory, workflows=[order, invoice]) as engine:
        outages.append("the bank is down")
        await asyncio.gather(*(engine.start(order, id_of("order", n)) for n in range(count)))
        await until(lambda: not engine.runtime.core.table.open_count)
        outages.clear()
        orders = engine.bulk("workflow = 'order'")
        await measure_call("retry", orders.retry())
        await measure_call("signal", orders.signal("note"))
        await measure_call("pause", orders.pause())
        await measure_call("terminate", orders.terminate())
        await measure_call("delete", engine.bulk("run = 2").delete())

        outages.append("the code has a bug")
        await asyncio.gather(*(engine.start(invoice, id_of("invoice", n)) for n in range(count)))
        await until(lambda: not engine.runtime.core.ready)
        outages.clear()
        await measure_call("retry_held", engine.bulk("held IS NOT NULL").retry())
    return times


def least_times_s(place: Path, count: int, trials: int) -> dict[str, float]:
    """Return the least time of each call in some trials."""
    results: list[dict[str, float]] = []
    for _ in range(trials):
        with tempfile.TemporaryDirectory(dir=place) as directory:
            results.append(asyncio.run(times_s(directory, count)))
    return {name: min(times[name] for times in results) for name in results[0]}


def measure(place: Path, *, quick: bool, count: int = COUNT) -> list[Row]:
    """Return one row for each call."""
    logging.getLogger("fusee").setLevel(logging.CRITICAL)  # Each run fails once.
    count, trials = (COUNT_QUICK, 1) if quick else (count, TRIALS)
    few, many = (least_times_s(place, size, trials) for size in (count // 10, count))
    limits = {"retry": no_worse("ratio", 12.1), "signal": no_worse("ratio", 13.2)}
    return [
        Row(
            f"bulk_{name}_growth",
            f"Bulk {name}: time of {count:,} runs, relative to {count // 10:,}",
            f"{many[name] / few[name]:.1f}",
            {"ratio": many[name] / few[name]},
            [limits.get(name, Limit("ratio", "", at_most=12))],
            [f"{many[name]:.2f} s against {few[name]:.2f} s"],
        )
        for name in many
    ]


if __name__ == "__main__":
    rows = measure(Path(), quick=False, count=int(sys.argv[1]) if len(sys.argv) > 1 else COUNT)
    print(table(rows))
    sys.exit(exit_code(rows))
