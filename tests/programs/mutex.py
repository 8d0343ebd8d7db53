"""Steps of different runs take turns for one account."""

import asyncio
from datetime import datetime, timedelta

from fusee import Context, Limit, workflow

accounts = Limit("accounts", 1)


async def transfer(account: str) -> None:
    await asyncio.sleep(60)


@workflow
async def payment(ctx: Context, account: str) -> datetime:
    await ctx.options(limit=accounts.key(account)).step(transfer, account)
    return ctx.now()


async def scenario(sim):
    runs = [await sim.engine.start(payment, name, "savings") for name in ("rent", "tax")]
    first, second = [await run.result() for run in runs]
    assert abs(second - first) >= timedelta(seconds=59)
