"""Naive datetimes, NaN and untyped keys pass through every operation, as the levels allow."""

from datetime import datetime
from decimal import Decimal
from math import inf, nan

import pytest
from msgspec.structs import replace

import fusee
from fusee import Context, Engine, workflow
from fusee.engine.commands import start
from fusee.testing import Faults, Simulator
from tests.embed.replay.test_holds import in_each_mode, waiting_run
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop
from tests.support.fakes.step_workers import ScriptedWorker

pytestmark = pytest.mark.since_level(7, "naive datetimes and NaN")
Row = tuple[datetime, float, int, dict]
ROW = (datetime(2026, 6, 1, 12), nan, 10, {1: -inf})


async def load() -> Row:
    return [*ROW[:2], Decimal(10), ROW[3]]


async def echo(row: Row) -> Row:
    return row


@workflow
async def child(ctx: Context, row: Row) -> Row:
    return await ctx.step(echo, row)


@workflow
async def relay(ctx: Context, rows: list[Row]) -> list[Row]:
    if len(rows) > 1:
        return [*rows, await ctx.wait_for(fusee.Signal[Row]("row"))]
    loaded = await ctx.step(load)
    return ctx.continue_as_new([*rows, await ctx.child(child, "child", loaded)])


@pytest.mark.parametrize("seed", range(4))
def test_the_values_pass_through_children_signals_and_new_runs_under_crashes(seed):
    async def scenario(sim):
        run = await sim.engine.start(relay, "a", [ROW])
        await run.signal(fusee.Signal[Row]("row"), ROW)
        return await run.result()

    faults = Faults(crash=0.3, evict=0.3, deaths_max=6)
    result = Simulator([relay, child], seed=seed, faults=faults, strict=True).run(scenario)

    assert repr(result) == repr([ROW] * 3)


@in_each_mode
@in_loop
async def test_another_engine_replays_the_same_values(tmp_path, mode, keys):
    seen = []

    async def loads(scene, ctx):
        seen.append(repr(await ctx.step(echo, await ctx.step(load))))

    async with waiting_run(tmp_path, mode, keys) as scene:
        scene.fault = loads
        await scene.run.signal("go")
        await scene.until_waiting_for("end")
        await scene.restart()
        await scene.run.signal("end")
        await scene.run.result()
    assert (len(seen) > 1, set(seen)) == (True, {repr(ROW)})


@workflow
async def cautious(ctx: Context) -> list[str]:
    seen = [repr(await ctx.step(load))]
    for call in (lambda: ctx.step(echo, ROW), lambda: ctx.child(child, "child", ROW)):
        try:
            await call()
        except fusee.EncodeError:
            seen.append("refused")
    return seen


@in_loop
async def test_a_run_of_level_6_gets_such_a_result_but_keeps_the_refusals_of_its_calls(monkeypatch):
    def start_at_level_6(core, workflow_id, started, *args, begin=start.start, **kwargs):
        return begin(core, workflow_id, replace(started, format_level=6), *args, **kwargs)

    monkeypatch.setattr(start, "start", start_at_level_6)
    async with Engine.open(":memory:", workflows=[cautious, child]) as engine:
        assert await engine.run(cautious, "a") == [repr(ROW), "refused", "refused"]


Sample = tuple[datetime, float, float | None]
elsewhere = fusee.remote_step[Sample, Sample]("echo", pool="gpu")


@workflow
async def exports(ctx: Context) -> str:
    return repr(await ctx.step(elsewhere, (*ROW[:2], inf)))


@with_manual_time
async def test_a_step_in_another_language_gets_plain_json_and_may_return_it():
    async with Engine.open(":memory:", workflows=[exports]) as engine:
        run, worker = await engine.start(exports, "a"), ScriptedWorker(engine)

        token, call = await worker.take()
        await worker.finish(token, value=call["input"])

        assert call["input"] == ["2026-06-01T12:00:00", "NaN", "Infinity"]
        assert await run.result() == repr((*ROW[:2], inf))
