"""Build a directory with a day's history of many runs, as the pages of the web UI meet it.

The runs are copies of a few real ones (`bench.harness.filled`), of as many workflows as the
overview shows. Their starts are spread evenly over the last 24 hours, and their durations over the
chart's bins.
"""

from __future__ import annotations

import asyncio
import logging
import random
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec.structs import replace

from bench.harness import filled
from bench.parked import id_of, impatient, until_parked
from fusee import Context, Retry, WorkflowFailed, step, workflow
from fusee.store.search.overview import PAGE_WORKFLOWS

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from bench.harness.filled import Journaled

SPAN_US = 24 * 3600 * 1_000_000
SHARES = {"waits": 49, "completes": 49, "fails": 1, "retries": 1}
"""The percentage of the runs that has each outcome."""
TEXTS = 5
"""So many real runs of each workflow have each outcome, and each error has its own message."""
DURATION_LOG_US = 14.5, 2.0
"""Mean and deviation of the logarithm of a duration. The median is 2 s."""


@step(retry=Retry(attempts=None, initial="30d", max="30d"))
async def charge(number: int) -> None:
    raise ConnectionError(f"bank {number} is down")


async def order(ctx: Context, outcome: str, number: int) -> None:
    if outcome == "waits":
        await ctx.wait_for("never")
    elif outcome == "retries":
        await ctx.step(charge, number)
    elif outcome == "fails":
        raise ValueError(f"order {number} has no address")


WORKFLOWS = [workflow(name=f"order{number}")(order) for number in range(PAGE_WORKFLOWS)]


async def run_some(directory: Path) -> None:
    """Let an engine make the runs that are copied. An ID begins with the run's outcome."""
    logging.getLogger("fusee").setLevel(logging.CRITICAL)
    async with impatient(directory, WORKFLOWS) as engine:
        for outcome in SHARES:
            for number in range(TEXTS * len(WORKFLOWS)):
                definition = WORKFLOWS[number % len(WORKFLOWS)]
                run = await engine.start(definition, id_of(outcome, number), outcome, number)
                if outcome in ("completes", "fails"):
                    with suppress(WorkflowFailed):
                        await run.result()
        await until_parked(engine)


def copies(real: list[Journaled], count: int, now_us: int) -> Iterator[Journaled]:
    """Yield `count` runs, oldest first."""
    chance = random.Random(0)
    weights = [SHARES[row.id.partition("-")[0]] for row, _, _ in real]
    for number, run in enumerate(chance.choices(real, weights, k=count), start=1):
        started_us = now_us - SPAN_US + SPAN_US * number // count
        row, start, journal = filled.copy_of(run, id_of("order", number), number, started_us)
        if row.closed_us:
            duration_us = int(chance.lognormvariate(*DURATION_LOG_US))
            row = replace(row, closed_us=min(started_us + duration_us, now_us))
        yield row, start, journal


def fill(directory: Path, count: int) -> None:
    """Make a directory whose engine has `count` runs."""
    asyncio.run(run_some(directory))
    state, runs = filled.read(directory)
    real = [run for some in runs.values() for run in some]
    filled.rebuild(directory, state, copies(real, count, state.last_started_us), count)
