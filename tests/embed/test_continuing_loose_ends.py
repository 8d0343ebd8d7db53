"""What is under way, or lies about, when a run continues as a new one."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

from fusee import Context, Signal, workflow
from fusee.base.errors import PayloadMismatch
from fusee.testing import Simulator
from tests.support.aio import in_loop
from tests.support.worlds import opened

word: Signal[str] = Signal[str]("word")


@in_loop
async def test_the_next_run_has_the_arguments_as_they_were_at_the_call() -> None:
    @workflow
    async def changes(ctx: Context, todo: list[int]) -> list[int]:
        if todo:
            return todo
        todo = [1, 2, 3]
        asyncio.get_running_loop().call_soon(todo.pop)
        return ctx.continue_as_new(todo)

    async with opened(changes) as world:
        assert await world.engine.run(changes, "w", []) == [1, 2, 3]


@in_loop
async def test_arguments_that_do_not_fit_are_refused_at_the_call_and_the_run_goes_on() -> None:
    @workflow
    async def wrong(ctx: Context) -> str:
        try:
            return ctx.continue_as_new(1, 2, 3)
        except PayloadMismatch:
            return await ctx.wait_for(word)

    async with opened(wrong) as world:
        run = await world.engine.start(wrong, "w")
        await run.signal(word, "a")
        assert await run.result() == "a"


@pytest.mark.parametrize(
    ("how", "takes_s", "expected"),
    [
        ("break", 5, ["released"]),
        ("cancel", 5, ["released"]),
        ("timeout", 5, []),
        ("cancel", 3600, []),
    ],
)
def test_the_end_waits_a_while_for_steps_that_the_code_cannot_await(
    how: str, takes_s: int, expected: list[str]
) -> None:
    done: list[str] = []

    async def release() -> None:
        await asyncio.sleep(takes_s)
        done.append("released")

    @workflow
    async def leaves(ctx: Context, is_first: bool) -> str:
        async def pages() -> AsyncIterator[int]:
            try:
                yield 1
            finally:
                await asyncio.gather(ctx.step(release))

        async def lease() -> None:
            try:
                await ctx.sleep("1d")
            finally:
                await ctx.step(release)

        if not is_first:
            return await ctx.wait_for(word)
        if how == "break":
            async for _ in pages():
                break
            await ctx.sleep("1s")
        elif how == "cancel":
            task = asyncio.create_task(lease())
            await ctx.sleep("1s")
            task.cancel()
        else:
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(1):
                    await ctx.step(release)
        return ctx.continue_as_new(False)

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(leaves, "w", True)
        await run.signal(word, "a")
        await sim.advance("2s")
        await sim.crash()
        assert await run.result() == "a"
        assert sorted(set(done)) == expected

    Simulator([leaves], seed=1).run(scenario)
