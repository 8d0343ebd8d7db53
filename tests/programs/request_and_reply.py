"""One run asks another by a signal, and gets a signal back."""

from fusee import Context, Signal, workflow


@workflow
async def numbering(ctx: Context, count: int) -> None:
    for number in range(1, count + 1):
        asker = await ctx.wait_for(Signal[str]("next"))
        await ctx.external(asker).signal("number", number)


@workflow
async def invoice(ctx: Context) -> int:
    await ctx.external("numbering").signal("next", ctx.info.id)
    return await ctx.wait_for(Signal[int]("number"))


async def scenario(sim):
    await sim.engine.start(numbering, "numbering", 2)
    assert [await sim.engine.run(invoice, name) for name in ("a", "b")] == [1, 2]
