"""A held run stays in memory, because only memory records that it is held (PK-5)."""

from __future__ import annotations

from fusee import Context, workflow
from fusee.sdk.registry import Registry
from fusee.testing.client import SimEngine
from fusee.testing.world.world import World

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


def test_a_deploy_that_drops_the_code_of_a_parked_run_shows_in_lists():
    @workflow
    async def waits(ctx: Context) -> None:
        await ctx.wait_for("never")

    @workflow(name="waits", version="2")
    async def newer(ctx: Context) -> None:
        await ctx.wait_for("never")

    deployed = [waits, newer]
    world = World(1, lambda: Registry(deployed))

    async def story():
        engine = SimEngine(world)
        await engine.start(waits, "old")
        await engine.start(newer, "new")
        await world.sleep(DAY_S)
        deployed.remove(waits)
        world.crash()
        held = [(row.id, row.held) async for row in engine.runs("held IS NOT NULL")]
        return held, (await engine.count("GROUP BY held")).groups

    held, groups = world.run(story())
    world.shut()

    assert held == [("old", "no-code")]
    assert groups == {None: 1, "no-code": 1}
