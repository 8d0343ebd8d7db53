"""`asyncio.timeout` limits a part of a workflow."""

import asyncio
from contextlib import suppress

from fusee import Context, Signal, workflow


@workflow
async def auction(ctx: Context) -> int:
    highest = 0
    with suppress(TimeoutError):
        async with asyncio.timeout(3600):
            async for bid in ctx.signals(Signal[int]("bid")):
                highest = max(highest, bid)
    return highest


async def scenario(sim):
    run = await sim.engine.start(auction, "lot-1")
    for bid in (5, 9, 7):
        await run.signal("bid", bid)
    assert await run.result() == 9
