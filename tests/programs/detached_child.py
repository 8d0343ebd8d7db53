"""A child goes on after its parent has ended."""

from fusee import Context, workflow


@workflow
async def survey(ctx: Context) -> str:
    await ctx.sleep("2d")
    return "asked"


@workflow
async def order(ctx: Context) -> str:
    await ctx.options(close_policy="abandon").child(survey, f"{ctx.info.id}-survey").started()
    return "delivered"


async def scenario(sim):
    assert await sim.engine.run(order, "o1") == "delivered"
    assert await sim.engine.get(survey, "o1-survey").result() == "asked"
