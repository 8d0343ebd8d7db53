"""The time, a UUID and a random choice stay the same on replay."""

from datetime import datetime
from uuid import UUID

from fusee import Context, workflow


async def issue(ticket: UUID, prize: str, at: datetime) -> UUID:
    return ticket


@workflow
async def raffle(ctx: Context) -> bool:
    ticket, prize = ctx.uuid4(), ctx.rng.choice(["tea", "mug"])
    issued = await ctx.step(issue, ticket, prize, ctx.now())
    await ctx.sleep("1d")
    return issued == ticket


async def scenario(sim):
    assert await sim.engine.run(raffle, "raffle-1") is True
