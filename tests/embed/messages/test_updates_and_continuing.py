"""Continue-as-new from an update handler, and while updates keep arriving."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from fusee import CodeError, Context, Update, UpdateFailed, UpdateRejected, workflow
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.testing import Simulator
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

add = Update[int, int]("add")
roll = Update[bool, None]("roll")


@workflow
async def counter(ctx: Context, total: int, per_run: int) -> int:
    seen = 0

    @ctx.on_update(add)
    async def _add(amount: int) -> int:
        nonlocal total, seen
        seen += 1
        await ctx.sleep("1s")
        total += amount
        return total

    @ctx.on_update(roll)
    def _roll(returns: bool) -> None:
        following: None = ctx.continue_as_new(total, per_run)
        return following if returns else None

    if not per_run:
        await ctx.wait_for("end")
        return total
    await ctx.condition(lambda: seen >= per_run)
    ctx.defer_updates()
    if per_run == 1 and await ctx.wait_for("end") == "return":
        return total
    await ctx.condition(lambda: not ctx.running_updates)
    return ctx.continue_as_new(total, per_run)


@pytest.mark.parametrize(
    "returns",
    [True, pytest.param(False, marks=pytest.mark.since_level(5, "the call itself raises"))],
)
@in_loop
async def test_continue_as_new_in_a_handler_fails_only_that_update(returns, caplog):
    async with opened(counter, strict=False) as world:
        run = await world.engine.start(counter, "c", 5, 0)

        with pytest.raises(UpdateFailed, match="update handler cannot call") as raised:
            await run.update(roll, returns)

        assert isinstance(raised.value.__cause__, CodeError)
        log = world.log
    async with opened(counter, log=log) as world:
        run = world.engine.get(counter, "c")
        assert await world.finish(run.update(add, 1)) == 6
        await run.signal("end")
        assert await run.result() == 6
    assert "ERROR" not in caplog.text


@pytest.mark.parametrize("level", [4, NEWEST_LEVEL])
@pytest.mark.parametrize("end", ["returned", "continued", "continues later"])
def test_a_late_continue_as_new_in_a_handler_leaves_the_end_of_the_run_alone(level, end):
    @workflow
    async def ends(ctx: Context, is_first: bool) -> str:
        if not is_first:
            return "the next run"

        @ctx.on_update("late")
        async def _late():
            await ctx.sleep("1m")
            return ctx.continue_as_new(True)

        await ctx.condition(lambda: ctx.running_updates)
        if end == "returned":
            return "the first run"
        following = ctx.continue_as_new(False)
        if end == "continues later":
            await ctx.sleep("2m")
        return following

    async def scenario(sim):
        run = await sim.engine.start(ends, "e", True)
        with pytest.raises(UpdateFailed, match="update handler cannot call"):
            await run.update("late")
        return await run.result()

    sim = Simulator([ends], strict=False)
    sim.world.settings = replace(sim.world.settings, format_level=level)

    assert sim.run(scenario) == ("the first run" if end == "returned" else "the next run")


@in_loop
async def test_steady_callers_cannot_keep_a_run_that_defers_updates_from_continuing():
    async with opened(counter) as world:
        run = await world.engine.start(counter, "c", 0, 5)

        async def call(number: int) -> None:
            for _ in range(10):
                await run.update(add, 1)

        callers = []
        for number in range(4):  # One of their handlers is always running.
            callers.append(asyncio.create_task(call(number)))
            await world.settle()
            world.advance(0.25)
        await world.finish(asyncio.gather(*callers))

        assert await world.finish(run.update(add, 0)) == 40
        assert (await world.engine.get(counter, "c").describe()).ordinal == 9


@pytest.mark.parametrize("how", ["continue", "return"])
@in_loop
async def test_a_deferred_update_lets_signals_pass_and_waits_for_the_end_of_the_run(how):
    async with opened(counter) as world:
        run = await world.engine.start(counter, "c", 0, 1)
        first = asyncio.create_task(run.update(add, 1))
        await world.settle()
        deferred = asyncio.create_task(run.update(add, 10))
        await world.settle()
        assert sum(entry.kind == "update" for entry in await run.journal()) == 1

        await run.signal("end", how)

        assert await world.finish(first) == 1
        if how == "continue":
            assert await world.finish(deferred) == 11
        else:
            with pytest.raises(UpdateRejected, match="is finishing"):
                await deferred
