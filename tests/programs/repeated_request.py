"""A repeated request returns the first run, which can be found by an attribute."""

from uuid import UUID

from fusee import Context, SearchKey, workflow

customer = SearchKey[str]("Customer")


@workflow
async def order(ctx: Context, name: str) -> UUID:
    ctx.set_search(customer.set(name))
    return ctx.uuid4()


async def scenario(sim):
    click = sim.engine.options(request_id="click-1")
    assert await click.run(order, "o1", "acme") == await click.run(order, "o1", "acme")
    assert [row.id async for row in sim.engine.runs("Customer = 'acme'")] == ["o1"]
