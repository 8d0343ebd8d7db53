"""An error that must not be retried reaches the workflow as its own class."""

from fusee import Context, NonRetryable, Retry, step, workflow


class Declined(NonRetryable):
    pass


@step(retry=Retry(5))
async def charge(card: str) -> str:
    raise Declined(f"card {card} has expired")


@workflow
async def checkout(ctx: Context, card: str) -> str:
    try:
        return await ctx.step(charge, card)
    except Declined as error:
        return f"declined: {error}"


async def scenario(sim):
    assert await sim.engine.run(checkout, "order-1", "4242") == "declined: card 4242 has expired"
