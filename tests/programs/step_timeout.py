"""A step that takes too long gives way to a fallback."""

import asyncio

from fusee import Context, StepTimeout, step, workflow


@step(timeout="5s")
async def live_rate() -> int:
    await asyncio.sleep(60)
    return 108


async def cached_rate() -> int:
    return 107


@workflow
async def quote(ctx: Context) -> int:
    try:
        return await ctx.step(live_rate)
    except StepTimeout:
        return await ctx.step(cached_rate)


async def scenario(sim):
    assert await sim.engine.run(quote, "quote-1") == 107
