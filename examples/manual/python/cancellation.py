import asyncio
from contextlib import AsyncExitStack

import fusee
from examples.manual.python.services import charge, refund, release, reserve, ship


# begin cancellation/saga
@fusee.workflow
async def purchase(ctx: fusee.Context, item: str) -> str:
    insist = ctx.options(retry=fusee.Retry(None, max="5m"))
    undo = AsyncExitStack()
    try:
        await ctx.step(reserve, item)
        undo.push_async_callback(lambda: insist.step(release, item))
        payment = await ctx.step(charge, 990)
        undo.push_async_callback(lambda: insist.step(refund, payment))
        return await ctx.step(ship, item)
    except Exception, asyncio.CancelledError:
        await asyncio.shield(undo.aclose())
        raise


# end cancellation/saga


# begin cancellation/cleanup
@fusee.workflow
async def rental(ctx: fusee.Context, cents: int) -> None:
    payment = ctx.step(charge, cents)
    try:
        await asyncio.shield(payment)
        await ctx.sleep("7d")
    except asyncio.CancelledError:
        await ctx.step(refund, await payment)
        raise


# end cancellation/cleanup


async def cancel(engine: fusee.Engine) -> None:
    # begin cancellation/cancel
    await engine.get(rental, "rental-1").cancel("plans changed")
    # end cancellation/cancel


async def terminate(engine: fusee.Engine) -> None:
    # begin cancellation/terminate
    await engine.get(rental, "rental-1").terminate("a duplicate")
    # end cancellation/terminate


# begin cancellation/pause
async def set_paused(engine: fusee.Engine, is_paused: bool) -> None:
    run = engine.get(rental, "rental-1")
    if is_paused:
        await run.pause()
    else:
        await run.resume()


# end cancellation/pause
