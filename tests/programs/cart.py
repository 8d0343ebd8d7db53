"""Signals fill a cart, the first of them starts it, and a query reads it."""

from fusee import Context, Query, Signal, workflow

add = Signal[str]("add")
contents = Query[None, list[str]]("contents")


@workflow
async def cart(ctx: Context) -> int:
    items: list[str] = []
    ctx.on_signal(add)(items.append)
    ctx.on_query(contents)(lambda: items)
    await ctx.wait_for("checkout")
    return len(items)


async def scenario(sim):
    run = await sim.engine.signal_with_start(cart, "cart-7", add, "tea")
    await run.signal(add, "milk")
    assert await run.query(contents) == ["tea", "milk"]
    await run.signal("checkout")
    assert await run.result() == 2
