"""A cancelled run releases what it has reserved."""

import asyncio

import pytest

from fusee import Context, WorkflowCancelled, workflow

released: set[str] = set()


async def reserve(seat: str) -> str:
    return seat


async def release(seat: str) -> None:
    released.add(seat)


@workflow
async def booking(ctx: Context, seat: str) -> None:
    await ctx.step(reserve, seat)
    try:
        await ctx.wait_for("paid")
    except asyncio.CancelledError:
        await ctx.step(release, seat)
        raise


async def scenario(sim):
    released.clear()
    run = await sim.engine.start(booking, "booking-1", "12A")
    await sim.advance("1m")
    await run.cancel()
    with pytest.raises(WorkflowCancelled):
        await run.result()
    assert released == {"12A"}
