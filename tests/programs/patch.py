"""New runs take a step that older ones lack."""

from fusee import Context, workflow


async def add_fee(cents: int) -> int:
    return cents + 30


@workflow
async def checkout(ctx: Context, cents: int) -> int:
    if ctx.patched("card-fee"):
        cents = await ctx.step(add_fee, cents)
    await ctx.sleep("1m")
    return cents


async def scenario(sim):
    assert await sim.engine.run(checkout, "order-1", 990) == 1020
