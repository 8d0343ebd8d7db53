"""A clock that jumps ahead deletes nothing at once, and retention still goes on (TM-3, TM-7)."""

from __future__ import annotations

import pytest

from fusee import Context, RunNotFound, workflow
from fusee.api.requests import CorrectClockRequest
from fusee.testing import Simulator

HOUR_US = 3_600_000_000
DAY_US = 24 * HOUR_US
YEAR_US = 365 * DAY_US


@workflow(retention="3h")
async def paid(ctx: Context) -> None:
    pass


@workflow
async def trial(ctx: Context) -> str:
    await ctx.sleep("2d")
    return "over"


async def exists(sim, workflow_id):
    await sim.advance("30s")
    try:
        await sim.engine.get(paid, workflow_id).describe()
    except RunNotFound:
        return False
    return True


async def restart_with(sim, offset_us):
    sim.world.wall_offset_us = offset_us
    await sim.restart()


def simulated(scenario):
    Simulator([paid, trial], seed=1).run(scenario)


async def pay(sim, workflow_id="a"):
    await sim.engine.run(paid, workflow_id)
    await sim.advance("30s")


def test_after_an_outage_timers_fire_at_once_and_runs_expire_an_hour_later():
    async def scenario(sim):
        run = await sim.engine.start(trial, "trial")
        await pay(sim)

        await restart_with(sim, 3 * DAY_US)
        began = sim.now()

        assert await run.result() == "over"
        assert (sim.now() - began).total_seconds() < 60
        await sim.advance("55m")
        assert await exists(sim, "a")
        await sim.advance("5m")
        assert not await exists(sim, "a")

    simulated(scenario)


@pytest.mark.parametrize("restarts", [0, 1, 3])
def test_a_clock_that_is_repaired_within_the_hour_deletes_nothing_early(restarts):
    async def scenario(sim):
        await pay(sim)
        sim.world.wall_offset_us = YEAR_US if restarts else 6 * HOUR_US
        for _ in range(restarts):
            await sim.restart()
            await sim.advance("5m")
        await pay(sim, "meanwhile")
        sim.world.wall_offset_us = 0

        await sim.advance("2h")
        assert await exists(sim, "a")
        await sim.advance("1h")
        assert not await exists(sim, "a")

    simulated(scenario)


def test_after_a_correction_each_run_is_kept_for_its_retention():
    async def scenario(sim):
        await pay(sim)
        await restart_with(sim, YEAR_US)
        await pay(sim, "meanwhile")
        await restart_with(sim, 0)
        await sim.advance("30m")

        await sim.world.call(lambda engine: engine.runtime.client.call(CorrectClockRequest(True)))
        await pay(sim, "later")

        async def kept():
            return [name for name in ("a", "meanwhile", "later") if await exists(sim, name)]

        await sim.advance("2h")
        assert await kept() == ["a", "meanwhile", "later"]
        await sim.advance("40m")
        assert await kept() == ["later"]
        await sim.advance("30m")
        assert await kept() == []

    simulated(scenario)


def test_a_program_that_runs_for_a_minute_each_day_deletes_its_old_runs():
    async def scenario(sim):
        for day in range(3):
            await restart_with(sim, day * DAY_US)
            await pay(sim, f"day-{day}")

        assert [await exists(sim, f"day-{day}") for day in range(3)] == [False, True, True]

    simulated(scenario)
