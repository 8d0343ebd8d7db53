"""Each branch of a task group has several steps."""

import asyncio

from fusee import Context, workflow


async def work(what: str, stage: str) -> str:
    return f"{what} {stage}"


@workflow
async def prepare(ctx: Context, dishes: list[str]) -> list[str]:
    async def cook(dish: str) -> str:
        return await ctx.step(work, await ctx.step(work, dish, "cut"), "cooked")

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(cook(dish)) for dish in dishes]
    return [task.result() for task in tasks]


async def scenario(sim):
    dishes = await sim.engine.run(prepare, "dinner", ["leek", "kale"])
    assert dishes == ["leek cut cooked", "kale cut cooked"]
