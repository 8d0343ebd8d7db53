"""PK-5: that a run is held is known in memory alone, so a parked one stays there."""

from __future__ import annotations

from fusee import Context, workflow
from fusee.embed.programs import Registry
from fusee.testing.client import SimEngine
from fusee.testing.world import World

DAY_S = 86_400


def test_a_parked_run_that_is_held_when_it_wakes_is_still_told_as_held_days_later():
    names = ["before the deploy"]

    @workflow
    async def sleeps(ctx: Context) -> None:
        await ctx.sleep("1d", name=names[-1])

    world = World(1, lambda: Registry([sleeps]))

    async def story() -> str | None:
        run = await SimEngine(world).start(sleeps, "one")
        await world.sleep(60)
        names.append("after it")
        await world.sleep(2 * DAY_S)
        await run.describe()
        await world.sleep(DAY_S)
        return (await run.describe()).held

    held = world.run(story())
    world.shut()

    assert held == "nondeterminism"
