"""Cancellation and pauses together with holds, metrics, the replayer and the blocking API."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from fusee import Context, Engine, workflow
from fusee.base.measurements import Measurements
from fusee.engine.meter import Meter
from fusee.replay.runs import Replay
from fusee.sdk.registry import Registry
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened, table_of


async def echo(text: str) -> str:
    return text


@workflow(name="flow", hold_on=(KeyError,))
async def flow(ctx: Context) -> None:
    try:
        await ctx.sleep("1d")
    except asyncio.CancelledError:
        await ctx.step(echo, "cleanup")
        raise


@workflow(name="flow", hold_on=(KeyError,))
async def broken_cleanup(ctx: Context) -> None:
    try:
        await ctx.sleep("1d")
    except asyncio.CancelledError:
        raise KeyError from None


@workflow(name="flow")
async def changed(ctx: Context) -> None:
    await ctx.wait_for("other")


@in_loop
async def test_a_cancellation_whose_turn_holds_the_run_reaches_the_corrected_code():
    async with opened(broken_cleanup) as world:
        await (await world.engine.start(broken_cleanup, "a")).cancel()
        await world.settle()
        assert world.held("a").reason == "hold_on:KeyError"

    async with opened(flow, log=world.log) as again:
        run = again.engine.get(flow, "a")
        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()
        assert (await run.journal())[-1].outcome == '"cleanup"'


@in_loop
async def test_the_replayer_checks_paused_cancelled_and_overdue_runs():
    async with opened(flow) as world:
        runs = [await world.engine.options(timeout="1h").start(flow, name) for name in "abcd"]
        await world.settle()
        await runs[0].pause()
        await runs[1].cancel()
        await runs[2].terminate()
        await world.settle()

    same, different = (
        Replay(Registry([code]), table_of(world.log)).all() for code in (flow, changed)
    )

    assert (same.same, same.different) == (4, {})
    assert sorted(different.different) == ["a/1", "b/1", "c/1", "d/1"]


@in_loop
async def test_the_metrics_count_each_kind_of_end_and_no_cancellation_as_a_step():
    async with opened(flow) as world:
        measurements = Measurements(["flow"])
        meter = world.core.meter = Meter(measurements, world.core.gate, world.clock.monotonic_ns)
        runs = [await world.engine.options(timeout="1h").start(flow, name) for name in "abc"]
        await runs[0].cancel()
        await runs[1].terminate()
        with pytest.raises(fusee.WorkflowTimedOut):
            await world.finish(runs[2].result())

        meter.count_committed()

    counters = measurements.of_workflow("flow")
    finished = {outcome: count for outcome, count in counters.runs_finished.items() if count}
    assert finished == {"cancelled": 1, "terminated": 1, "timed_out": 1}
    assert (counters.steps_completed, counters.steps_failed) == (2, 0)


def test_the_blocking_api_has_the_same_calls_and_options():
    engine = Engine.open(":memory:", workflows=[flow]).sync
    engine.open()
    try:
        first = engine.options(delay="1d", timeout="1d", memo={"n": 1}).start(flow, "a")
        second = engine.start(flow, "b")

        first.pause()
        assert (first.describe().paused, first.describe().memo) == (True, {"n": 1})
        first.resume()
        first.cancel("why")
        second.terminate("duplicate")

        with pytest.raises(fusee.WorkflowCancelled, match="why"):
            first.result()
        with pytest.raises(fusee.WorkflowTerminated, match="duplicate"):
            second.result()
    finally:
        engine.close()
