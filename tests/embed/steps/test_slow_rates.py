"""A slow rate holds across restarts, and a fast one records nothing."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

import fusee
from fusee import Context, Engine, RateLimit
from fusee.base.limits import RATE_PAGE_BUCKETS_MAX
from fusee.record.kinds import RatesUsed
from fusee.testing import Simulator
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

HOURLY = RateLimit("sms", 1, per="1h")
FAST = RateLimit("api", 1000, burst=100)


async def send(key: str) -> None: ...


@fusee.workflow
async def notify(ctx: Context, keys: list[str], is_fast: bool = False) -> None:
    limit = FAST if is_fast else HOURLY
    await asyncio.gather(*(ctx.options(limit=limit.key(key)).step(send, key) for key in keys))


def simulate(scenario, seed=0):
    """Return the key and the minute of each start."""
    sim, starts = Simulator([notify], seed=seed), []
    began = sim.now()

    async def stub(key: str) -> None:
        starts.append((key, int((sim.now() - began).total_seconds() // 60)))

    sim.stub(send, stub)
    sim.run(scenario)
    return starts


def test_one_an_hour_holds_for_each_key_across_crashes():
    async def scenario(sim):
        run = await sim.engine.start(notify, "n", ["a", "a", "a", "b", "b"])
        for _ in range(8):
            await sim.advance("14m")
            await sim.crash()
        await run.result()

    assert sorted(simulate(scenario)) == [("a", 0), ("a", 60), ("a", 120), ("b", 0), ("b", 60)]


def test_a_raised_rate_shortens_the_recorded_wait():
    async def scenario(sim):
        await sim.engine.run(notify, "first", ["a"])
        await sim.crash()
        await sim.advance("1s")
        run = await sim.engine.start(notify, "second", ["a"])
        await sim.advance("1s")
        await sim.engine.limits.set(HOURLY, 12)
        await sim.crash()
        await run.result()

    assert simulate(scenario) == [("a", 0), ("a", 5)]


def test_many_keys_survive_a_crash_and_stay_out_of_lists():
    keys = [str(number) for number in range(2 * RATE_PAGE_BUCKETS_MAX + 1)]

    async def scenario(sim):
        await sim.engine.run(notify, "first", keys)
        await sim.engine.run(notify, "other", ["other"])
        await sim.crash()
        await sim.engine.run(notify, "second", keys[::50])
        assert (await sim.engine.count()).total == 3
        assert sorted([run.id async for run in sim.engine.runs()]) == ["first", "other", "second"]

    assert Counter(minute for _, minute in simulate(scenario)) == {0: len(keys) + 1, 60: 11}


@pytest.mark.stays("how many groups are appended")
@in_loop
async def test_a_write_has_about_one_page_however_many_keys_are_recorded():
    async with opened(notify) as world:
        await world.engine.run(notify, "many", [str(n) for n in range(3 * RATE_PAGE_BUCKETS_MAX)])
        before = len(world.records(RatesUsed))
        await world.engine.run(notify, "one", ["one"])

        written = world.records(RatesUsed)[before:]
        assert 0 < sum(len(record.buckets) for record in written) <= RATE_PAGE_BUCKETS_MAX + 1


@in_loop
async def test_a_fast_rate_records_nothing():
    async with opened(notify) as world:
        await world.engine.run(notify, "n", ["a"] * 100, is_fast=True)

        assert world.records(RatesUsed) == []


@in_loop
async def test_a_used_token_stays_used_when_the_directory_is_opened_again(tmp_path):
    async with Engine.open(tmp_path, workflows=[notify]) as engine:
        await engine.run(notify, "first", ["a"])

    async with Engine.open(tmp_path, workflows=[notify]) as engine:
        await engine.start(notify, "second", ["a"])
        await engine.run(notify, "third", ["other"])

        async def second_waits() -> bool:
            limits = await engine.limits.list()
            if [(one.granted, one.waiting) for one in limits if one.name == "sms"] == [(1, 1)]:
                return True
            assert (await engine.get(notify, "second").describe()).status == "running"
            return False

        await until(second_waits)
