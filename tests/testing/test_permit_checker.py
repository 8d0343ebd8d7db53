"""The checker of permits notices a leak and a forgotten waiter, even if all runs finish."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from fusee import Context, Limit
from fusee.testing import Simulator


@fusee.step(limit=Limit("checked", 1))
async def slow() -> None:
    await asyncio.sleep(10)


@fusee.workflow
async def two(ctx: Context) -> None:
    await asyncio.gather(ctx.step(slow), ctx.step(slow))


def leak(limit) -> None:
    limit.in_use += 1


def grow_silently(limit) -> None:
    limit.rule = type(limit.rule)("checked", 2)


@pytest.mark.parametrize(
    ("damage", "text"),
    [
        (leak, "counts 2 permits in use, but 1"),
        (grow_silently, "although all its limits have room"),
    ],
)
def test_damage_to_the_table_is_reported(damage, text):
    async def scenario(sim):
        run = await sim.engine.start(two, "a")
        await sim.advance("1s")
        damage((await sim.world.serving()).engine.runtime.runner.permits._limits["checked"])
        await run.describe()
        await run.result()

    with pytest.raises(AssertionError, match=text):
        Simulator([two]).run(scenario)
