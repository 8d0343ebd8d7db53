"""A schedule gives its headers to its runs (SC-15), and a backfill repeats a period (SC-16)."""

from __future__ import annotations

from contextlib import contextmanager

import pytest

import fusee
from fusee import Context, Every, UpdateRejected, current_step, workflow
from fusee.record.kinds import ChildScheduled
from fusee.sdk.schedules import messages
from fusee.sdk.schedules.state import Definition, Timing
from fusee.sdk.schedules.workflow_v1 import schedule
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.schedule_worlds import at, clock_at, end, job, pass_until

HOURLY = Every("1h")
ACME = {"tenant": "acme"}


async def step_facts() -> tuple[str, dict[str, str]]:
    return current_step().key, dict(current_step().headers)


@workflow
async def part(ctx: Context) -> tuple[str, dict[str, str]]:
    return await ctx.step(step_facts)


@workflow
async def export(ctx: Context, is_first: bool = True) -> tuple[str, str, dict[str, str]]:
    """Return its time, and the key and the headers of a step in a child of its second run."""
    if is_first:
        return ctx.continue_as_new(False)
    key, headers = await ctx.child(part, f"{ctx.info.id}/part")
    assert headers == ctx.headers
    return f"{ctx.schedule.scheduled_at:%H:%M}", key, headers


async def exported(world, time: str, suffix: str = ""):
    await world.settle()
    run = world.engine.get(export, f"s@{at(time):%Y-%m-%dT%H:%M:%SZ}{suffix}")
    return await run.result()


class AddsHeader(fusee.Interceptor):
    @contextmanager
    def start(self, start):
        start.headers["request"] = "r-1"
        yield


@in_loop
async def test_every_kind_of_run_gets_the_headers_also_after_a_restart():
    async with opened(export, part, clock=clock_at("12:30")) as world:
        await world.engine.schedules.options(headers=ACME).put("s", HOURLY, export)
        for _ in range(60):  # The schedule continues as a new run.
            await world.engine.schedules.options(headers=ACME).put("s", HOURLY, export)

    async with opened(export, part, log=world.log, clock=clock_at("12:31")) as world:
        schedules = world.engine.schedules
        await pass_until(world, "13:01")
        await schedules.backfill("s", at("01:00"), at("01:00"))
        triggered = world.engine.get(export, await schedules.trigger("s", overlap="allow_all"))

        assert (await exported(world, "13:00"))[2] == ACME
        assert (await exported(world, "01:00"))[2] == ACME
        assert (await triggered.result())[2] == ACME
        info = await triggered.describe()
        del info.memo["last_result"]  # The workflow itself has returned its headers.
        assert (info.memo["schedule"], "acme" in repr(info)) == ("s", False)
        assert "acme" not in repr(await schedules.describe("s"))

        await schedules.put("s", HOURLY, export)
        await pass_until(world, "14:01")
        assert (await exported(world, "14:00"))[2] == {}
        assert b"\0" not in world.records(ChildScheduled)[-2].memo


@in_loop
async def test_an_interceptor_adds_no_header_to_a_schedule():
    options = {"workflows": [export, part], "interceptors": [AddsHeader()]}
    async with fusee.Engine.open(":memory:", **options) as engine:
        await engine.schedules.options(headers=ACME).options(jitter=1).put("s", [], export)
        run = engine.get(export, await engine.schedules.trigger("s"))

        assert (await run.result())[2] == ACME


@pytest.mark.parametrize(
    ("headers", "error"),
    [("acme", TypeError), ({"tenant": 7}, TypeError), ({"a": "x" * 9000}, fusee.PayloadTooLarge)],
)
@in_loop
async def test_bad_headers_are_refused_at_once(headers, error):
    async with opened(job) as world:
        with pytest.raises(error, match="header"):
            world.engine.schedules.options(headers=headers)


@pytest.mark.parametrize("headers", [b"[]", b'{"a":"b"}\0origin', b' {"a":"b"}'])
@in_loop
async def test_the_schedule_refuses_headers_that_no_client_has_encoded(headers):
    async with opened(job) as world:
        await world.engine.schedules.put("s", HOURLY, job)
        put = messages.Put(Definition(Timing(), "job", headers=headers))

        with pytest.raises(UpdateRejected, match="JSON object"):
            await world.engine.get(schedule, "fusee:schedule:s").update(messages.PUT, put)


@in_loop
async def test_a_repeat_has_new_ids_and_keys_also_after_its_runs_are_deleted():
    async with opened(export, part, clock=clock_at("12:30")) as world:
        schedules, period = world.engine.schedules, (at("01:00"), at("02:00"))
        await schedules.put("s", HOURLY, export)
        assert [await schedules.backfill("s", *period) for _ in range(2)] == [2, 0]
        assert await schedules.backfill("s", *period, repeat=True) == 2
        seen = [await exported(world, "02:00"), await exported(world, "02:00", "-repeat-1")]
        for ordinal in (2, 1):
            await world.engine.delete("s@2026-06-01T02:00:00Z-repeat-1", ordinal=ordinal)

    async with opened(export, part, log=world.log, clock=clock_at("12:31")) as world:
        schedules = world.engine.schedules
        assert await schedules.backfill("s", *period, repeat=True) == 2
        seen.append(await exported(world, "02:00", "-repeat-2"))
        assert (await schedules.describe("s")).missed == {}

        await schedules.delete("s")
        await schedules.put("s", HOURLY, export)
        assert await schedules.backfill("s", *period, repeat=True) == 2
        seen.append(await exported(world, "02:00", "-repeat-2.1"))

    assert {time for time, _, _ in seen} == {"02:00"}
    assert len({key for _, key, _ in seen}) == 4


@in_loop
async def test_a_time_that_only_a_repeat_has_run_counts_as_run():
    async with opened(export, part, clock=clock_at("12:30")) as world:
        schedules = world.engine.schedules
        await schedules.put("s", HOURLY, export)
        await schedules.backfill("s", at("01:00"), at("02:00"), repeat=True)
        await exported(world, "02:00", "-repeat-1")

        assert await schedules.backfill("s", at("01:00"), at("03:00")) == 1


@in_loop
async def test_a_repeat_follows_the_overlap_policy_of_backfills_and_can_be_reset():
    async with opened(job, clock=clock_at("12:30")) as world:
        schedules, period = world.engine.schedules, (at("01:00"), at("01:00"))
        await schedules.put("s", HOURLY, job)
        await schedules.backfill("s", *period)

        assert await schedules.backfill("s", *period, overlap="skip", repeat=True) == 0
        assert await schedules.backfill("s", *period, repeat=True) == 1
        assert (await schedules.describe("s")).waiting == 1
        await end(world, "01:00")
        run = world.engine.get(job, "s@2026-06-01T01:00:00Z-repeat-2")
        await run.cancel()
        await world.settle()
        assert (await schedules.describe("s")).running_ids == []
        await run.reset(to=1, reapply="none")
        await world.settle()
        assert (await schedules.describe("s")).running_ids == [run.id]
        with pytest.raises(TypeError, match="True or False"):
            await schedules.backfill("s", *period, repeat="no")
