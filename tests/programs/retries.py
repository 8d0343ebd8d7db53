"""A step is retried with back-off, until it succeeds."""

from fusee import Context, Retry, current_step, step, workflow


@step(retry=Retry(5, initial="1s"))
async def charge(cents: int) -> int:
    if current_step().attempt < 3:
        raise ConnectionError("the bank is down")
    return cents


@workflow
async def checkout(ctx: Context, cents: int) -> int:
    return await ctx.step(charge, cents)


async def scenario(sim):
    assert await sim.engine.run(checkout, "order-1", 990) == 990
