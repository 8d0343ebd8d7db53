"""Renaming a step while its run is parked gives a clear report, and can be corrected."""

from __future__ import annotations

from typing import Any

from fusee import Context, Signal, Workflow, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

review: Signal[bool] = Signal[bool]("review")


async def charge() -> str:
    return "ch_1"


async def take_money() -> str:
    raise AssertionError("its result is recorded")


def shop(*step: Any) -> Workflow[[], str]:
    async def checkout(ctx: Context) -> str:
        charged: str = await ctx.step(*step)
        return charged if await ctx.wait_for(review) else "refused"

    return workflow(name="checkout")(checkout)


@in_loop
async def test_a_renamed_step_goes_on_under_its_recorded_name_and_the_run_says_so() -> None:
    async with opened(shop(charge)) as world:
        await world.engine.start(shop(charge), "o-1")
        await world.settle()
        log = list(world.log)

    async with opened(shop(take_money), log=log) as world:
        await world.settle()
        held = world.held("o-1")
        assert held is not None
        assert "hint: was a function renamed? then keep the name: ctx.step('charge'," in held.text

    for mended in (shop("charge", take_money), shop(charge)):
        async with opened(mended, log=log) as world:
            run = world.engine.get(mended, "o-1")
            await run.signal(review, True)
            assert await run.result() == "ch_1"
