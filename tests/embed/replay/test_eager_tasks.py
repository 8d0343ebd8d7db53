"""A task with `eager_start=True` takes its positions in the same order in every replay."""

import asyncio

import pytest

import fusee
from tests.support.aio import in_loop
from tests.support.waiting import until


async def echo(text: str) -> str:
    return text


@fusee.workflow
async def eager(ctx: fusee.Context) -> list[str]:
    async def early() -> str:
        return await ctx.step(echo, "early") + await ctx.wait_for(fusee.Signal[str]("go"))

    async def at_once() -> str:
        return "at once"

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(one(), eager_start=True) for one in (early, at_once)]
        late = await ctx.step(echo, f"done: {tasks[1].done()}")
    return [late, *(task.result() for task in tasks)]


@pytest.mark.since_level(9, "an eager task is refused")
@in_loop
async def test_a_run_with_eager_tasks_goes_on_after_a_restart(tmp_path):
    async with fusee.Engine.open(tmp_path, workflows=[eager]) as engine:
        run = await engine.start(eager, "a")
        await until(run.describe, lambda info: [one.name for one in info.pending] == ["go"])

    async with fusee.Engine.open(tmp_path, workflows=[eager]) as engine:
        run = engine.get(eager, "a")
        await run.signal("go", "!")

        assert await run.result() == ["done: True", "early!", "at once"]
