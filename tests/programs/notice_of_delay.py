"""A race with a timer decides whether the customer hears of a delay."""

import asyncio

from fusee import Context, workflow


async def process(seconds: int) -> None:
    await asyncio.sleep(seconds)


async def apologize() -> str:
    return "sorry"


@workflow
async def order(ctx: Context, seconds: int) -> str:
    work = ctx.step(process, seconds)
    done, _ = await asyncio.wait([work, ctx.sleep("1h")], return_when=asyncio.FIRST_COMPLETED)
    note = "on time" if work in done else await ctx.step(apologize)
    await work
    return note


async def scenario(sim):
    assert await sim.engine.run(order, "quick", 1) == "on time"
    assert await sim.engine.run(order, "slow", 7200) == "sorry"
