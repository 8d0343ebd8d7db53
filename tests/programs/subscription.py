"""A customer is billed each month, until a signal ends the subscription."""

from fusee import Context, workflow


async def bill(month: int) -> int:
    return 900


@workflow
async def subscription(ctx: Context) -> int:
    cents = month = 0
    while not await ctx.wait_for("unsubscribe", timeout="30d", default=False):
        month += 1
        cents += await ctx.step(bill, month)
    return cents


async def scenario(sim):
    run = await sim.engine.start(subscription, "customer-1")
    await sim.advance("100d")
    await run.signal("unsubscribe", True)
    assert await run.result() == 2700
