"""A run that waits until a very distant date can be described and listed."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from fusee import Context, Retry, RetryAfter, Signal, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

LAST = datetime.max.replace(tzinfo=UTC)
EIGHT_THOUSAND_YEARS = timedelta(days=365 * 8000)
word: Signal[str] = Signal[str]("word")


async def comes_late() -> None:
    raise RetryAfter(EIGHT_THOUSAND_YEARS)


@workflow
async def until_the_last_day(ctx: Context) -> None:
    await ctx.sleep_until(LAST)


@workflow
async def too_long(ctx: Context) -> None:
    await ctx.sleep(EIGHT_THOUSAND_YEARS)


@workflow
async def in_vain(ctx: Context) -> None:
    await ctx.wait_for(word, timeout=EIGHT_THOUSAND_YEARS)


@workflow
async def by_asyncio(ctx: Context) -> None:
    await asyncio.sleep(LAST.timestamp() - ctx.now().timestamp())


@workflow
async def between_attempts(ctx: Context) -> None:
    await ctx.options(retry=Retry(2)).step(comes_late)


@pytest.mark.parametrize(
    "waits", [until_the_last_day, too_long, in_vain, by_asyncio, between_attempts], ids=repr
)
def test_a_run_that_waits_for_the_end_of_time_is_shown_with_its_date(waits: Any) -> None:
    @in_loop
    async def claim() -> None:
        async with opened(waits) as world:
            run = await world.engine.start(waits, "w")
            await world.settle()

            (pending,) = (await run.describe()).pending
            assert pending.next_at == LAST
            assert (await run.journal())[-1].outcome is None

    claim()
