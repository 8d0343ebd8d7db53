"""A workflow that counts events continues as a new run after every two."""

from fusee import Context, Signal, workflow


@workflow
async def counter(ctx: Context, total: int) -> int:
    for _ in range(2):
        amount = await ctx.wait_for(Signal[int]("add"))
        if not amount:
            return total
        total += amount
    return ctx.continue_as_new(total)


async def scenario(sim):
    run = await sim.engine.start(counter, "counter", 0)
    for amount in (1, 2, 3, 4, 5, 0):
        await sim.engine.get(counter, "counter").signal("add", amount)
    assert await run.result() == 15
