"""A run is described from its journal while its code is in the middle of a replay."""

from __future__ import annotations

import asyncio

from fusee import Context, workflow
from fusee.engine import scheduler
from fusee.engine.reports.describe import describe
from fusee.sdk.registry import Registry
from fusee.testing.client import SimEngine
from fusee.testing.world.world import World


async def quote(number: int) -> int:
    return number


async def charge() -> None:
    await asyncio.sleep(3600)


@workflow
async def checkout(ctx: Context) -> None:
    for number in range(3):
        await ctx.step(quote, number)
    await ctx.step(charge)


def test_a_step_that_the_replay_has_not_reached_is_pending(monkeypatch):
    seen, replay_one = [], scheduler.replay_one

    def describe_and_replay(core, run, program):
        info = describe(run)
        seen.append((info.state, [one.position for one in info.pending]))
        replay_one(core, run, program)

    monkeypatch.setattr(scheduler, "replay_one", describe_and_replay)
    world = World(1, lambda: Registry([checkout]))

    async def story():
        await SimEngine(world).start(checkout, "one")
        await world.sleep(1)
        world.crash()
        await world.sleep(10)

    world.run(story())
    world.shut()

    assert seen[:3] == [("active", [4])] * 3
