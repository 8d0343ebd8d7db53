"""Backfills are kept apart from live times, and a retried or reset run counts as open again."""

from __future__ import annotations

import pytest

from fusee import Every
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.schedule_worlds import at, clock_at, end, job, pass_until, run_at, running

HOURLY = Every("1h")
FAILURE = "RuntimeError: no stock"


@pytest.mark.parametrize("live", ["skip", "buffer_one", "cancel_other", "terminate_other"])
@pytest.mark.parametrize("backfill", ["buffer_all", "skip", "terminate_other"])
@in_loop
async def test_backfills_and_live_times_neither_wait_for_nor_stop_each_other(live, backfill):
    async with opened(job, clock=clock_at("12:30")) as world:
        schedules = world.engine.schedules
        await schedules.options(overlap=live).put("s", HOURLY, job)
        await schedules.backfill("s", at("01:00"), at("01:00"))

        await pass_until(world, "13:01")
        assert await running(world) == ["01:00", "13:00"]
        await end(world, "01:00")
        await schedules.backfill("s", at("02:00"), at("02:00"), overlap=backfill)

        assert await running(world) == ["02:00", "13:00"]
        assert (await schedules.describe("s")).missed == {}


@in_loop
async def test_a_full_queue_of_backfills_leaves_room_for_live_times():
    async with opened(job, clock=clock_at("12:30")) as world:
        schedules = world.engine.schedules
        await schedules.put("s", Every("1m"), job)
        assert await schedules.backfill("s", at("-10:00"), at("06:39")) == 1_000
        assert await schedules.backfill("s", at("07:00"), at("07:00")) == 1

        await pass_until(world, "12:31")

        assert await running(world) == ["12:31", "14:00"]  # The backfill began the day before.


@in_loop
async def test_each_lane_has_its_own_last_result_and_failure():
    async with opened(job, clock=clock_at("12:30")) as world:
        schedules = world.engine.schedules
        await schedules.put("s", HOURLY, job)
        await pass_until(world, "13:01")
        await end(world, "13:00")
        await schedules.backfill("s", at("03:00"), at("06:00"))

        assert await end(world, "03:00") == (None, None)
        await end(world, "04:00", "fail")
        assert await end(world, "05:00") == ("03:00", FAILURE)
        await end(world, "06:00", "fail")
        assert (await schedules.describe("s")).last_failure == FAILURE
        await schedules.backfill("s", at("01:00"), at("01:00"))
        assert await end(world, "01:00") == (None, None)
        await pass_until(world, "14:01")
        assert await end(world, "14:00") == ("13:00", None)


@pytest.mark.parametrize("is_reset", [False, True])
@pytest.mark.parametrize("edits", [0, 60], ids=["same run of the schedule", "a later run"])
@in_loop
async def test_a_retried_run_is_open_again_and_its_result_counts(is_reset, edits):
    async with opened(job, clock=clock_at("12:30")) as world:
        schedules = world.engine.schedules
        await schedules.put("s", HOURLY, job)
        await pass_until(world, "13:01")
        if is_reset:
            await end(world, "13:00")
        else:
            await end(world, "13:00", "fail")
        for _ in range(edits):
            await schedules.put("s", HOURLY, job)

        run = run_at(world, "13:00")
        await (run.reset(to=1, reapply="none") if is_reset else run.retry())
        await pass_until(world, "14:01")
        assert await running(world) == ["13:00"]
        log = world.log

    async with opened(job, log=log) as world:
        await end(world, "13:00")
        await pass_until(world, "15:01")

        assert await end(world, "15:00") == ("13:00", None)
        assert (await world.engine.schedules.describe("s")).missed == {"overlap": 1}


@in_loop
async def test_an_old_run_that_is_reset_keeps_its_lane_and_replaces_no_newer_result():
    async with opened(job, clock=clock_at("12:30")) as world:
        schedules = world.engine.schedules
        await schedules.put("s", HOURLY, job)
        await schedules.backfill("s", at("01:00"), at("01:00"))
        for time, now in [("01:00", "12:31"), ("13:00", "13:01"), ("14:00", "14:01")]:
            await pass_until(world, now)
            await end(world, time)

        for time in ("01:00", "13:00"):
            await run_at(world, time).reset(to=1, reapply="none")
        await end(world, "13:00")
        await pass_until(world, "15:01")

        assert await running(world) == ["01:00", "15:00"]
        assert await end(world, "15:00") == ("14:00", None)


@pytest.mark.parametrize(
    ("has_ended", "is_reset_twice"), [(False, False), (True, False), (True, True)]
)
@in_loop
async def test_the_next_time_replaces_a_run_that_was_reset(has_ended, is_reset_twice):
    async with opened(job, clock=clock_at("12:30")) as world:
        await world.engine.schedules.options(overlap="cancel_other").put("s", HOURLY, job)
        await pass_until(world, "13:01")
        if has_ended:
            await end(world, "13:00")
        if is_reset_twice:  # The second notice finds the run open in the schedule.
            await run_at(world, "13:00").reset(to=1, reapply="none")
        await run_at(world, "13:00").reset(to=1, reapply="none")
        assert await running(world) == ["13:00"]

        await pass_until(world, "14:01")

        assert await running(world) == ["14:00"]
        assert str((await run_at(world, "13:00").describe()).status) == "cancelled"


@in_loop
async def test_a_new_schedule_ignores_the_reset_run_of_a_deleted_one():
    async with opened(job, clock=clock_at("12:30")) as world:
        schedules = world.engine.schedules
        await schedules.put("s", HOURLY, job)
        await pass_until(world, "13:01")
        await end(world, "13:00")
        await schedules.delete("s")
        await schedules.put("s", HOURLY, job)

        await run_at(world, "13:00").reset(to=1, reapply="none")

        assert await running(world) == []


@in_loop
async def test_a_backfill_warns_if_it_skips_times_whose_history_is_inexact(monkeypatch, caplog):
    monkeypatch.setattr("fusee.sdk.schedules.started.SPANS_MAX", 2)
    async with opened(job, clock=clock_at("12:30"), strict=False) as world:

        async def backfill(time):
            count = await schedules.backfill("s", at(time), at(time), overlap="allow_all")
            await world.settle()
            return count

        schedules = world.engine.schedules
        await schedules.put("s", HOURLY, job)
        for time in ("01:00", "02:00", "04:00", "05:00", "09:00"):
            await backfill(time)
            await end(world, time)
            assert await backfill(time) == 0
        assert not caplog.text

        assert await backfill("03:00") == 0
        assert "skipped 1 times of a backfill, from 2026-06-01T03:00:00Z" in caplog.text

        await schedules.options(paused=True).put("new", HOURLY, job)
        await schedules.backfill("new", at("03:00"), at("03:00"))
        await world.settle()
        assert len((await schedules.describe("new")).running_ids) == 1
