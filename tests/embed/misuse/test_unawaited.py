"""A forgotten `await` produces a warning."""

from __future__ import annotations

import asyncio

import pytest

from fusee import Context, Op, Signal, WorkflowFailed, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

review: Signal[bool] = Signal[bool]("review")


async def price() -> int:
    return 9


@workflow
async def hasty(ctx: Context) -> int:
    ctx.sleep("10m", name="cool-off")
    cost = await ctx.step(price)
    ctx.wait_for(review)
    return cost


@workflow
async def trusting(ctx: Context) -> str:
    return "approved" if ctx.wait_for(review, timeout="1d", default=False) else "refused"


@workflow
async def patient(ctx: Context) -> None:
    kept = ctx.sleep("1s")
    first = asyncio.FIRST_COMPLETED
    await asyncio.wait([ctx.sleep("1s"), ctx.wait_for(review), ctx.step(price)], return_when=first)
    await asyncio.gather(ctx.sleep("1s"), asyncio.shield(ctx.sleep("1s")))
    done: list[Op[None]] = []
    ctx.sleep("1s").add_done_callback(done.append)
    ctx.sleep("1h").cancel()
    async with asyncio.timeout(9), asyncio.TaskGroup() as group:
        group.create_task(asyncio.wait_for(ctx.sleep("1s"), 5))
    await kept


def told(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [line for line in caplog.messages if "await" in line]


def test_a_sleep_and_a_wait_that_nobody_awaits_are_told_with_their_lines(
    caplog: pytest.LogCaptureFixture,
) -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(hasty, strict=False) as world:
            assert await world.finish(world.engine.run(hasty, "h")) == 9

    scenario()
    sleep, wait = told(caplog)
    assert sleep.startswith("h/1 sleep 'cool-off' at ")
    assert "test_unawaited.py:22 in hasty" in sleep
    assert "write `await ctx.sleep(...)`" in sleep
    assert wait.startswith(
        "h/1 wait for signal 'review' at tests/embed/misuse/test_unawaited.py:24"
    )


def test_no_answer_is_taken_for_yes() -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(trusting) as world:
            with pytest.raises(WorkflowFailed, match="write `if await ctx"):
                await world.finish(world.engine.run(trusting, "t"))

    scenario()


def test_whoever_waits_in_whatever_way_hears_nothing(caplog: pytest.LogCaptureFixture) -> None:
    @in_loop
    async def scenario() -> None:
        async with opened(patient) as world:
            await world.finish(world.engine.run(patient, "p"))

    scenario()
    assert told(caplog) == []
