"""What is under way, or lies about, when a run continues as a new one."""

from __future__ import annotations

import asyncio

from fusee import Context, Signal, workflow
from fusee.base.errors import PayloadMismatch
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
