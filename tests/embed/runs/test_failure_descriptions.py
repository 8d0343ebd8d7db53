"""A description says why a run failed, where it waits, and what followed it."""

from __future__ import annotations

import asyncio
import inspect
from contextlib import suppress

import pytest

import fusee
from fusee import Context, Engine, workflow
from fusee.api.requests import DeleteRequest, JournalPageRequest, ShowRequest
from fusee.engine.reports.describe import LISTED_ATTEMPTS_MAX, LaterRun
from fusee.engine.reports.unread_signal import signal_warning
from fusee.record.kinds import Parked
from tests.support.aio import in_loop, until
from tests.support.apps import incident
from tests.support.groups.clusters import replicas
from tests.support.memory_worlds import opened


@workflow
async def elsewhere(ctx: Context, is_in_process: bool) -> int:
    step = in_process if is_in_process else incident.load_in_thread
    return await ctx.step(step)


@fusee.step(process=True)
def in_process() -> int:
    return incident.parse_row({})


@workflow
async def three_conditions(ctx: Context) -> None:
    async def in_helper():
        await ctx.condition(is_never)

    def is_never():
        return False

    await asyncio.gather(in_helper(), in_helper(), ctx.condition(is_never, timeout="1d"))


async def ended(world, flow, *args):
    run = await world.engine.options(reuse="allow").start(flow, "w", *args)
    with suppress(fusee.WorkflowFailed):
        await world.finish(run.result())
    return run


def functions_of(failure):
    return [frame.function for frame in failure.frames if frame.origin != "fusee"]


def place_of(function, text):
    lines, first = inspect.getsourcelines(function)
    return f".py:{first + next(n for n, line in enumerate(lines) if text in line)} in "


@in_loop
async def test_the_traceback_of_a_run_leads_from_the_workflow_to_the_line_of_its_step():
    async with opened(incident.plain) as world:
        info = await (await ended(world, incident.plain)).describe()

    assert info.error == "builtins:KeyError: 'amount'"
    assert functions_of(info.failure) == ["plain", "load", "parse_row"]
    assert str(info.failure).endswith(
        "in parse_row\n    return row[\"amount\"]\nKeyError: 'amount'"
    )
    assert "of Fusee\n" in str(info.failure)


@pytest.mark.parametrize("is_in_process", [False, pytest.param(True, marks=pytest.mark.real)])
@in_loop
async def test_a_step_in_a_thread_or_a_process_has_its_traceback(is_in_process):
    async with Engine.open(":memory:", workflows=[elsewhere]) as engine:
        with suppress(fusee.WorkflowFailed):
            await engine.run(elsewhere, "w", is_in_process)
        info = await engine.get(elsewhere, "w").describe()

    step = "in_process" if is_in_process else "load_in_thread"
    assert functions_of(info.failure) == ["elsewhere", step, "parse_row"]


@in_loop
async def test_each_attempt_has_its_traceback_with_the_cause():
    async with opened(incident.retrying) as world:
        run = await ended(world, incident.retrying, 25, "no route", "1s")
        info, (entry,) = await run.describe(), await run.journal()

    *retried, last = info.failed_attempts
    assert [one.number for one in info.failed_attempts] == list(range(1, 26))[-LISTED_ATTEMPTS_MAX:]
    assert (last.position, last.name, last.retry_at) == (1, "charge", None)
    assert [one.type for one in entry.failures] == ["ConnectionError"] * 24 + ["RetriesExhausted"]
    for failure in (*(one.failure for one in retried), *entry.failures[:-1], info.failure.cause):
        assert functions_of(failure.cause) == ["charge", "load", "parse_row"]


@in_loop
async def test_each_condition_is_named_by_its_line():
    async with opened(three_conditions) as world:
        run = await world.engine.start(three_conditions, "w")
        await world.settle()
        in_helper, own_task = sorted((await run.describe()).conditions)

    assert in_helper.endswith(place_of(three_conditions.fn, "await ctx.cond") + "in_helper")
    assert own_task.endswith(place_of(three_conditions.fn, "def is_never") + "is_never")


@pytest.mark.parametrize("is_parked", [False, True])
@pytest.mark.stays("whether the run is loaded")
@in_loop
async def test_a_condition_is_known_to_the_next_engine_until_it_is_true(is_parked):
    async with opened(incident.approval) as world:
        await world.engine.start(incident.approval, "w")
        await world.settle()
        if is_parked:
            world.scheduler.parking.park(world.run_of("w"))
            await world.settle()

    async with opened(incident.approval, log=world.log) as world:
        await world.settle()
        run = world.engine.get(incident.approval, "w")
        (place,) = (await run.describe()).conditions
        page = await world.engine.runtime.client.call(JournalPageRequest("w", None, 0, 1))
        assert (world.run_of("w").program is None, bool(world.records(Parked))) == (is_parked,) * 2
        await run.signal(incident.paid, True)
        await run.result()
        assert (await run.describe()).conditions == []

    assert place.endswith(place_of(incident.approval.fn, "ctx.condition") + "approval")
    assert page.info.conditions == [place]


@in_loop
async def test_a_run_names_the_next_and_the_newest_run_of_its_id():
    async with opened(incident.plain) as world:
        client = world.engine.runtime.client

        async def later_runs(ordinal):
            info, _ = await client.call(ShowRequest("w", ordinal))
            page = await client.call(JournalPageRequest("w", ordinal, 0, 1))
            assert page.info.later_runs == info.later_runs
            return info.later_runs

        run = await ended(world, incident.plain)
        assert await later_runs(1) == []
        await run.retry()
        with suppress(fusee.WorkflowFailed):
            await run.result()
        await ended(world, incident.plain, False)

        retry, start = LaterRun(2, "failed", "retry"), LaterRun(3, "completed", "start")
        assert [await later_runs(one) for one in (1, 2, 3)] == [[retry, start], [start], []]
        await client.call(DeleteRequest("w", 3))
        assert await later_runs(2) == [LaterRun(3)]


@pytest.mark.parametrize("is_parked", [False, True])
@pytest.mark.stays("whether the run is loaded")
@in_loop
async def test_a_condition_is_known_after_a_failover(is_parked, tmp_path):
    async def conditions(engine):
        run = engine.get(incident.approval, "w")
        return (await until(run.describe, lambda info: info.conditions, every_s=0.01)).conditions

    async with replicas(tmp_path, incident.approval) as group:
        first = await group.primary()
        engine = group.engines[first]
        await engine.start(incident.approval, "w")
        before = await conditions(engine)
        if is_parked:
            engine.runtime.scheduler.parking.park(engine.runtime.core.table.latest("w"))

        await group.close(first)

        for other in group.engines.values():
            assert await conditions(other) == before


@pytest.mark.parametrize("flow", [incident.order, incident.approval])
@pytest.mark.parametrize("is_parked", [False, pytest.param(True, marks=pytest.mark.stays("parks"))])
@in_loop
async def test_a_wait_and_a_handler_give_the_same_warnings_about_signals(flow, is_parked):
    async with opened(flow, strict=False) as world:
        run = await world.engine.start(flow, "w")

        async def warning(signal_id):
            request = ShowRequest("w", None, signal_id=signal_id)
            return signal_warning((await world.engine.runtime.client.call(request))[0], signal_id)

        for name, value in [("paid", "yes"), ("payed", True)]:
            await world.settle()
            if is_parked:
                world.scheduler.parking.park(world.run_of("w"))
            await run.signal(name, value, signal_id=name)
        wrong_type, wrong_name = await warning("paid"), await warning("payed")
        await run.signal("paid", True, signal_id="right")

        assert await warning("right") is None
    waits = ", which stays buffered; the run waits for 'paid' (bool)"
    assert wrong_name == f"w/1 is not waiting for signal 'payed'{waits}"
    assert wrong_type.startswith("w/1 cannot read the value of signal 'paid' (")
    assert "str" in wrong_type
    assert wrong_type.endswith(waits)


async def ends_at_once() -> None:
    pass


@workflow
async def outlives_its_timer(ctx: Context) -> None:
    step = asyncio.ensure_future(ctx.step(ends_at_once))
    await ctx.condition(step.done, timeout="1d")
    await ctx.wait_for(incident.paid)


@pytest.mark.parametrize("leaves_by", ["parking", "pause", "restart"])
@pytest.mark.stays("whether the run is loaded")
@in_loop
async def test_the_cancelled_timer_of_a_condition_is_not_pending(leaves_by):
    async def kinds(run):
        return [one.kind for one in (await run.describe()).pending]

    async with opened(outlives_its_timer) as world:
        run = await world.engine.start(outlives_its_timer, "w")
        await until(lambda: kinds(run), lambda found: found == ["wait"])
        if leaves_by == "parking":
            world.scheduler.parking.park(world.run_of("w"))
        elif leaves_by == "pause":
            await run.pause()
        await world.settle()

    async with opened(outlives_its_timer, log=world.log) as world:
        assert world.run_of("w").program is None
        assert await kinds(world.engine.get(outlives_its_timer, "w")) == ["wait"]
        page = await world.engine.runtime.client.call(JournalPageRequest("w", None, 0, 1))

    assert ([one.kind for one in page.info.pending], page.has_more_pending) == (["wait"], False)
