"""An error in a callback that nothing awaits stops the engine, so no call waits forever (DR-8)."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from fusee import Context, Engine, EngineStopped, workflow
from fusee.io.disk.write_methods import candidate_methods
from fusee.server import Server
from tests.real.lives import THREAD_NS, calibrate_as
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import replicas
from tests.support.virtual_time import run_in_virtual_time


class Bug(Exception):
    pass


def fail(*_):
    raise Bug


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for("never")


@asynccontextmanager
async def standalone(directory):
    calibrate_as(directory, candidate_methods()[0], THREAD_NS)
    async with Engine.open(directory, workflows=[waits]) as engine:
        yield engine, engine.runtime


@asynccontextmanager
async def replica(directory):
    directory.mkdir()
    async with replicas(directory, waits) as group:
        engine = group.engines[await group.primary()]
        yield engine, engine.runtime


@asynccontextmanager
async def server(directory):
    calibrate_as(directory, candidate_methods()[0], THREAD_NS)
    async with (
        Server.open(directory, lease=600) as opened,
        Engine.open(opened.url, workflows=[waits], drain=0) as engine,
    ):
        yield engine, opened.runtime


@asynccontextmanager
async def worker(directory):
    async with server(directory) as (engine, _):
        yield engine, engine.runtime


@pytest.mark.parametrize("mode", [standalone, replica, server, worker])
@in_loop
async def test_an_error_behind_the_gate_stops_the_engine_and_fails_its_calls(tmp_path, mode):
    async with mode(tmp_path / "d") as (engine, runtime):
        run = await engine.start(waits, "w")
        ticket = runtime.core.log.appended + 1
        runtime.core.gate.when(ticket, fail, None)

        signal = asyncio.ensure_future(run.signal("other"))
        with pytest.raises(EngineStopped):
            await runtime.local.committed(ticket)

        assert isinstance(runtime.stopped, Bug)
        signal.cancel()
        await asyncio.gather(signal, return_exceptions=True)


@pytest.mark.parametrize("mode", [standalone, replica, server])
@in_loop
async def test_an_error_after_a_transaction_of_the_run_store_stops_the_engine(tmp_path, mode):
    async with mode(tmp_path / "d") as (engine, runtime):
        await engine.start(waits, "w")
        runtime.feeder.store.when_applied(runtime.core.log.committed_op + 1, fail)

        start = asyncio.ensure_future(engine.start(waits, "other"))
        await until(lambda: runtime.stopped is not None)

        assert isinstance(runtime.stopped, Bug)
        start.cancel()
        await asyncio.gather(start, return_exceptions=True)


def test_an_error_while_a_run_is_parked_stops_the_engine(tmp_path):
    async def park(engine):
        run = await engine.start(waits, "w")
        await asyncio.sleep(0.1)
        engine.runtime.core.observe_appends(fail)
        with pytest.raises(EngineStopped):
            await run.result(timeout=600)
        return engine.runtime.stopped

    assert isinstance(run_in_virtual_time(park, tmp_path, waits), Bug)


@in_loop
async def test_a_late_report_does_not_stop_an_engine_that_has_closed():
    async with Engine.open(":memory:", workflows=[waits]) as engine:
        runtime = engine.runtime

    with pytest.raises(Bug):
        runtime.pump.run_after(fail)

    assert runtime.stopped is None
