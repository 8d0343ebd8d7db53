"""A sleeping run and its waiters survive crashes, evictions and months of virtual time."""

from __future__ import annotations

import asyncio
import itertools

import pytest

from fusee import Context, RunNotFound, workflow
from fusee.testing import Faults, Simulator


@workflow
async def sleeps(ctx: Context) -> int:
    await ctx.sleep("30d")
    return 1


def test_a_crash_does_not_begin_the_timeout_of_a_result_anew() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(sleeps, "s-1")
        began = sim.now()
        waiting = asyncio.create_task(run.result(timeout="1m"))
        await sim.advance("50s")
        await sim.crash()
        with pytest.raises(TimeoutError, match="within 60 s"):
            await waiting
        assert round((sim.now() - began).total_seconds()) == 60
        await sim.advance("30d")
        assert await run.result(timeout=0) == 1

    Simulator([sleeps]).run(scenario)


replays = itertools.count()


@workflow
async def fickle(ctx: Context) -> None:
    await ctx.sleep("30d", name=f"nap-{next(replays)}")


@pytest.mark.parametrize("crashes", [False, True])
def test_evict_finds_a_parked_run_that_does_not_fit_its_journal(crashes: bool) -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.start(fickle, "f-1")
        await sim.advance("1d")
        if crashes:
            await sim.crash()
        await sim.evict()
        await sim.advance("1d")

    with pytest.raises(AssertionError, match="run f-1/1 is held"):
        Simulator([fickle]).run(scenario)


def test_a_parked_run_that_is_held_when_it_wakes_is_not_forgotten() -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.start(fickle, "f-1")
        await sim.advance("90d")

    with pytest.raises(AssertionError, match="run f-1/1 is held"):
        Simulator([fickle]).run(scenario)


def test_a_parked_run_that_was_evicted_wakes_in_time_whatever_goes_wrong() -> None:
    async def scenario(sim: Simulator) -> int:
        began = sim.now()
        run = await sim.engine.start(sleeps, "s-1")
        for _ in range(5):
            await sim.advance("1d")
            await sim.evict()
        await run.result()
        return (sim.now() - began).days

    faults = Faults(crash=0.5, flush_fail=0.1, evict=0.5)
    for seed in range(15):
        assert Simulator([sleeps], seed=seed, faults=faults).run(scenario) == 30


def test_retention_ends_in_virtual_time() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(sleeps, "s-1")
        await sim.advance("90d")
        await run.result()

    with pytest.raises(RunNotFound, match="retention"):
        Simulator([sleeps]).run(scenario)


async def echo(number: int) -> int:
    return number


@workflow
async def drifts(ctx: Context) -> int:
    number = await ctx.step(echo, next(replays))
    await ctx.sleep("30d")
    return number


def test_a_step_keeps_its_result_though_a_replay_gives_it_other_arguments() -> None:
    async def scenario(sim: Simulator) -> int:
        return await sim.engine.run(drifts, "d-1")

    sim = Simulator([drifts], faults=Faults(evict=1.0), strict=False)

    assert [sim.run(scenario)] == [call.answer for call in sim.calls]
