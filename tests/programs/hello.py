"""One step, and its result."""

from fusee import Context, workflow


async def compose(name: str) -> str:
    return f"Hello, {name}!"


@workflow
async def greet(ctx: Context, name: str) -> str:
    return await ctx.step(compose, name)


async def scenario(sim):
    assert await sim.engine.run(greet, "greeting", "world") == "Hello, world!"
