"""What the log says about failed runs, and about steps that keep failing."""

from __future__ import annotations

import asyncio
import re

import pytest

from fusee import Context, Retry, workflow
from fusee.base.diagnostics.entry import LINES_PER_HOUR_MAX
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


def parse_row(row):
    return row["amount"]


PLACE = f"{__file__}:{parse_row.__code__.co_firstlineno + 1} in parse_row"


async def load() -> int:
    return parse_row({})


@workflow
async def loading(ctx: Context, attempts: int, pause: str = "1s", name: str = "load") -> int:
    retry = Retry(attempts, initial=pause, max=pause, jitter=0) if attempts else None
    return await ctx.options(retry=retry).step(name, load)


@workflow
async def grouped(ctx: Context) -> None:
    async def part():
        await ctx.step(load)

    async with asyncio.TaskGroup() as group:
        group.create_task(part())


@workflow
async def own(ctx: Context) -> None:
    parse_row({})


async def run_all(world, runs):
    await world.finish(asyncio.gather(*(run.result() for run in runs), return_exceptions=True))


def warnings_in(caplog):
    return [line for line in caplog.messages if "keeps failing" in line]


def attempts_in(caplog):
    return [int(re.search(r"attempt (\d+)", line)[1]) for line in warnings_in(caplog)]


@pytest.mark.parametrize("start", [(loading, 0), (loading, 2), (grouped,), (own,)])
@in_loop
async def test_the_log_of_a_failed_run_names_the_line_that_raised_once(start, caplog):
    async with opened(start[0]) as world:
        run = await world.engine.start(start[0], "w", *start[1:])
        while (await run.describe()).closed_at is None:
            await world.settle()
            world.advance(1)

    (line,) = (line for line in caplog.messages if "run w/1 failed" in line)
    assert line.count(PLACE.rpartition("/")[2]) == 1


@in_loop
async def test_a_step_that_keeps_failing_is_logged_from_its_third_attempt(caplog):
    async with opened(loading) as world:
        await run_all(world, [await world.engine.start(loading, "w", 40)])

    assert warnings_in(caplog) == [
        "step 'load' of run w/1 keeps failing, and is retried in 1.0 s: attempt 3 raised"
        f" KeyError: 'amount' at {PLACE} [failing-step]"
    ]


@in_loop
async def test_a_long_outage_is_logged_every_ten_minutes_and_the_next_one_at_once(caplog):
    async with opened(loading) as world:
        await run_all(world, [await world.engine.start(loading, "w", 16, "3m")])
        world.advance(3 * 3600)
        await run_all(world, [await world.engine.start(loading, "next", 7)])

    assert attempts_in(caplog) == [3, 7, 11, 15, 3]


@pytest.mark.slow
@pytest.mark.parametrize(("has_own_names", "lines"), [(False, 1), (True, LINES_PER_HOUR_MAX)])
@in_loop
async def test_the_lines_do_not_grow_with_the_runs(has_own_names, lines, caplog):
    async with opened(loading) as world:
        names = [f"load-{number * has_own_names}" for number in range(300)]
        starts = (world.engine.start(loading, f"w{n}", 4, name=one) for n, one in enumerate(names))
        await run_all(world, await asyncio.gather(*starts))

    assert len(warnings_in(caplog)) == lines
