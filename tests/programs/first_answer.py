"""Two providers are asked, and the slower is cancelled."""

import asyncio

from fusee import Context, step, workflow


@step(read_only=True)
async def ask(provider: str, seconds: int) -> str:
    await asyncio.sleep(seconds)
    return provider


@workflow
async def lookup(ctx: Context) -> str:
    calls = [ctx.step(ask, "slow", 3600), ctx.step(ask, "quick", 1)]
    done, others = await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED)
    for call in others:
        call.cancel()
    return done.pop().result()


async def scenario(sim):
    assert await sim.engine.run(lookup, "lookup-1") == "quick"
