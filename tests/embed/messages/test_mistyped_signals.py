"""A signal of the wrong type is logged, and does not block other signals."""

from __future__ import annotations

import pytest

from fusee import Context, Signal, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

note: Signal[str] = Signal[str]("note")


@workflow
async def reads(ctx: Context, count: int) -> list[str]:
    return [await ctx.wait_for(note) for _ in range(count)]


@in_loop
async def test_a_signal_that_does_not_fit_stays_unread_and_stops_nobody(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with opened(reads, strict=False) as world:
        run = await world.engine.start(reads, "w", 2)
        for value in ({"no": "text"}, None, "a"):
            await run.signal("note", value)
        await world.settle()
        info = await run.describe()
        assert (info.held, info.unread_signals) == (None, {"note": 2})
        assert (
            "w/1 leaves signal 1 unread because no wait can decode it: signal 'note'" in caplog.text
        )
        log = list(world.log)
    async with opened(reads, log=log, strict=False) as world:
        run = world.engine.get(reads, "w")
        await run.signal("note", 7)
        await run.signal(note, "b")
        assert await run.result() == ["a", "b"]
        assert (await run.describe()).unread_signals == {"note": 3}


@pytest.mark.parametrize("is_early", [False, True])
@in_loop
async def test_a_signal_that_one_wait_cannot_read_goes_to_one_that_can(is_early: bool) -> None:
    number = Signal[int]("note")

    @workflow
    async def retyped(ctx: Context) -> list[int]:
        text = ctx.wait_for(note)
        early = ctx.wait_for(number) if is_early else None
        await text
        first = await (ctx.wait_for(number) if early is None else early)
        return [first, await ctx.wait_for(number), await ctx.wait_for(number)]

    async with opened(retyped, strict=False) as world:
        run = await world.engine.start(retyped, "w")
        for value in (1, 2, "a", 3):
            await run.signal("note", value)
        await world.settle()
        assert (await run.describe()).unread_signals == {}
        assert await run.result() == [1, 2, 3]
