"""Schedules across outages and deployments, in a group, and through `engine.sync`."""

from __future__ import annotations

import asyncio
from datetime import timedelta

import pytest

from fusee import Context, Engine, Every, RunHeld, workflow
from fusee.engine.runs.run_state import Hold
from fusee.sdk.loader import Loader
from fusee.sdk.registry import Registry
from fusee.testing.world.world import World
from tests.admin.scrapes import scrape
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import replicas


@workflow
async def job(ctx: Context, region: str) -> str:
    return region


@workflow(name="job")
async def changed_job(ctx: Context, region: int) -> str:
    return ""


@workflow
async def other(ctx: Context) -> None:
    pass


async def restart(world: World, outage_s: float = 0) -> None:
    world.crash()
    world.scheduler.spend(round(outage_s * 1e6))
    await world.serving()
    await world.sleep(5)


async def listed(engine, query: str) -> list:
    return [row async for row in engine.runs(query)]


def live(scenario, registry_of=lambda: Registry([job])) -> None:
    world = World(1, registry_of)
    try:
        world.run(scenario(world))
        assert world.bugs == []
    finally:
        world.abandon()


@pytest.mark.parametrize(
    ("catchup", "hours", "started", "dropped"),
    [("365d", 5, 5, 0), ("3h", 5, 3, 2), ("365d", 130, 100, 30)],
)
def test_an_outage_is_caught_up_within_the_limits(catchup, hours, started, dropped):
    async def scenario(world):
        await world.sleep(3600 - world.now_us / 1e6 % 3600 + 60)
        options = {"overlap": "buffer_all", "catchup": catchup}
        await world.call(lambda e: e.schedules.options(**options).put("s", Every("1h"), job, "eu"))

        await restart(world, hours * 3600)

        info = await world.call(lambda engine: engine.schedules.describe("s"))
        assert (info.started, info.missed.get("catchup", 0)) == (started, dropped)
        assert info.recent_ids[-1] == f"s@{info.next_at - timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"

    live(scenario)


@pytest.mark.parametrize(("deployed", "text"), [(other, "no workflow"), (changed_job, "region")])
def test_a_start_that_fails_is_shown_and_retried(deployed, text):
    code = [job]

    async def scenario(world):
        await world.call(lambda engine: engine.schedules.put("s", [], job, "eu"))
        code[0] = deployed
        await restart(world)
        run_id = await world.call(lambda engine: engine.schedules.trigger("s"))
        await world.sleep(20)
        info = await world.call(lambda engine: engine.schedules.describe("s"))
        assert (info.failed_starts, info.waiting, text in info.start_error) == (5, 1, True)

        code[0] = job
        await restart(world, 60)

        assert await world.call(lambda engine: engine.get(job, run_id).result()) == "eu"
        info = await world.call(lambda engine: engine.schedules.describe("s"))
        assert (info.failed_starts, info.start_error) == (0, "")

    live(scenario, lambda: Registry(code))


def test_a_list_loads_no_schedule():
    async def listed(engine):
        return len(await engine.schedules.list()), len(list(engine.runtime.core.table.in_memory()))

    async def scenario(world):
        for name in "abc":
            await world.call(lambda e, name=name: e.schedules.put(name, Every("3650d"), job, "eu"))
        await world.sleep(600)

        assert await world.call(listed) == (3, 0)

    live(scenario)


def test_the_blocking_calls(tmp_path):
    engine = Engine.open(tmp_path, workflows=[job]).sync
    engine.open()
    try:
        schedules = engine.schedules.options(paused=True, overlap="allow_all")
        assert schedules.put("s", Every("3650d"), job, "eu")
        assert engine.get(job, schedules.trigger("s")).result() == "eu"
        (time,) = schedules.next("s", 1)
        before = time - timedelta(days=3650)
        assert schedules.backfill("s", before, before) == 1
        assert (schedules.resume("s"), schedules.pause("s")) == (True, True)
        assert schedules.describe("s").overlap == "allow_all"
        schedules.delete("s")
        assert schedules.list() == []
    finally:
        engine.close()


@in_loop
async def test_events_are_counted_and_the_built_in_workflow_is_not():
    async with Engine.open(":memory:", workflows=[job]) as engine:
        assert engine.health is not None
        await engine.schedules.put("s", Every("3650d"), job, "eu")
        (time,) = await engine.schedules.next("s", 1)
        period = time - timedelta(days=3 * 3650), time - timedelta(days=3650)

        await engine.schedules.backfill("s", *period, overlap="skip")

        await until(
            lambda: engine.schedules.describe("s"), lambda info: info.last_status, every_s=0.01
        )
        engine.runtime.services[-1].tick()
        found = scrape(engine._health_monitor().read_vitals())
    assert found.get("fusee_schedule_starts_total", schedule="s") == 1
    assert found.get("fusee_schedule_missed_total", schedule="s", reason="overlap") == 2
    assert found.get("fusee_runs_started_total", workflow="_other") == 0
    assert found.get("fusee_steps_total", workflow="_other", outcome="completed") == 0


@in_loop
async def test_an_edit_of_a_schedule_that_has_continued_as_new_logs_nothing(caplog):
    async with Engine.open(":memory:", workflows=[job]) as engine:
        await engine.schedules.put("s", [], job, "eu")
        while (await engine.get("fusee.schedule", "fusee:schedule:s").describe()).ordinal == 1:
            await engine.schedules.pause("s")

        assert not await engine.schedules.put("s", [], job, "us")

    assert caplog.messages == []


@pytest.mark.slow
@in_loop
async def test_any_replica_manages_schedules_across_a_failover(tmp_path):
    async with replicas(tmp_path, job) as group:
        first = await group.primary()
        engine = next(engine for name, engine in group.engines.items() if name != first)
        await engine.schedules.put("s", Every("3650d"), job, "eu")
        (time,) = await engine.schedules.next("s", 1)
        period = time - timedelta(days=2 * 3650), time - timedelta(days=3650)
        assert await engine.schedules.backfill("s", *period) == 2

        await group.close(first)
        await group.primary(but=first)

        assert await engine.schedules.backfill("s", *period) == 0
        assert await engine.get(
            job, await engine.schedules.trigger("s", overlap="allow_all")
        ).result()
        assert [row.name for row in await engine.schedules.list()] == ["s"]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_put_on_a_paused_engine_wakes_a_parked_schedule_afterwards(restarts):
    async def set_paused(engine, is_paused):
        engine.runtime.core.is_paused = is_paused
        engine.runtime.core.wake()

    async def scenario(world):
        await world.call(lambda e: e.schedules.put("s", Every("365d"), job, "eu"))
        await world.sleep(3600)
        await world.call(lambda e: set_paused(e, True))
        assert not await world.call(lambda e: e.schedules.put("s", Every("1h"), job, "us"))
        await world.sleep(3600)
        await (restart(world) if restarts else world.call(lambda e: set_paused(e, False)))
        await world.sleep(3600)
        assert (await world.call(lambda e: e.count("schedule = 's'"))).total >= 1

    live(scenario)


@pytest.mark.parametrize("is_held_on_load", [False, True])
def test_a_change_of_a_held_schedule_is_refused_and_has_no_effect(is_held_on_load, monkeypatch):
    def lacks_zone(self, run, machine):
        return Hold("no-zone", "the zone is unknown") if is_broken else load(self, run, machine)

    is_broken, load = [], Loader.load
    monkeypatch.setattr(Loader, "load", lacks_zone)

    async def scenario(world):
        await world.call(lambda e: e.schedules.put("s", Every("365d"), job, "eu"))
        await world.sleep(3600 if is_held_on_load else 0)
        is_broken.append(True)
        await restart(world)
        with pytest.raises(RunHeld, match="the zone is unknown"):
            await world.call(lambda e: e.schedules.put("s", Every("1h"), job, "us"))
        for query, count in [("held IS NOT NULL", 1), ("held = 'no-zone'", 1), ("", 0)]:
            assert (await world.call(lambda e, q=query: e.count(q))).total == count
            assert len(await world.call(lambda e, q=query: listed(e, q))) == count
        is_broken.clear()
        await world.call(lambda e: e.get(job, "fusee:schedule:s").retry())
        run_id = await world.call(lambda e: e.schedules.trigger("s"))
        assert await world.call(lambda e: e.get(job, run_id).result()) == "eu"

    live(scenario)


@pytest.mark.real
@in_loop
async def test_every_replica_of_a_paused_group_takes_a_put(tmp_path):
    async with replicas(tmp_path, job) as group:
        group.engines[await group.primary()].runtime.core.is_paused = True
        puts = [e.schedules.put("s", Every("1h"), job, "eu") for e in group.engines.values()]
        assert sorted(await asyncio.gather(*puts)) == [False, False, True]
