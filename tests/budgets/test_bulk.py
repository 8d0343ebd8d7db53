"""A bulk call on ten times as many runs does at most twelve times as much work."""

from __future__ import annotations

import asyncio
from collections import Counter
from functools import partial

import pytest

from fusee import Context, Engine, workflow
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import open_directory_backend
from fusee.sdk.registry import Registry
from tests.support.aio import in_loop, until
from tests.support.call_counts import counted_calls

INSTRUCTIONS_PER_TICK = 100


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for("never")


@workflow(hold_on=(ValueError,))
async def holds(ctx: Context) -> None:
    raise ValueError("a bug")


async def work_of(directory, count):
    """Return the work of each call: its Python calls, and the instructions of its queries."""
    work, ticks = Counter(), []
    # On a slow machine, the runs of the larger call would be parked before their turn.
    assemble, environment = (
        partial(open_directory_backend, directory),
        Environment(park_after_s=1e6),
    )
    async with Engine(assemble, Registry([waits]), environment=environment) as engine:
        await asyncio.gather(*(engine.start(waits, f"r{n}") for n in range(count)))
        await until(lambda: not engine.runtime.core.ready)  # Their first turns do not count.
        await engine.count()
        connection = engine.runtime.client.search._executor._connection
        connection.set_progress_handler(lambda: ticks.append(1), INSTRUCTIONS_PER_TICK)
        for verb in ("terminate", "delete"):
            ticks.clear()
            with counted_calls() as calls:
                result = await getattr(engine.bulk("workflow = 'waits'"), verb)()
            assert result.done == count
            work[verb, "calls"], work[verb, "sqlite"] = calls.own.total(), len(ticks)
    return work


@in_loop
async def test_the_python_calls_of_a_list_do_not_grow_with_the_held_runs():
    async def calls_with(count):
        async with Engine.open(":memory:", workflows=[holds]) as engine:
            await asyncio.gather(*(engine.start(holds, f"r{n}") for n in range(count)))
            await until(lambda: not engine.runtime.core.ready)
            assert await engine.count("held IS NOT NULL") == count
            with counted_calls() as calls:
                assert len([row async for row in engine.runs("id IN ('r0', 'r1')")]) == 2
            return calls.own.total()

    assert await calls_with(300) < await calls_with(30) + 100


@pytest.mark.slow
@in_loop
async def test_the_work_of_a_bulk_call_grows_with_its_runs(tmp_path):
    few, many = await work_of(tmp_path / "few", 1_000), await work_of(tmp_path / "many", 10_000)

    growth = {part: many[part] / few[part] for part in few}

    assert max(growth.values()) <= 12, growth


@pytest.mark.parametrize("query", ["held IS NOT NULL", "state = 'held'", "held = 'no-code'"])
@in_loop
async def test_a_list_of_held_runs_reads_no_run_if_there_are_none(query):
    async def instructions_with(count):
        async with Engine.open(":memory:", workflows=[waits]) as engine:
            await asyncio.gather(*(engine.start(waits, f"r{n}") for n in range(count)))
            await until(lambda: not engine.runtime.core.ready)
            await engine.count()
            ticks, connection = [], engine.runtime.client.search._executor._connection
            connection.set_progress_handler(lambda: ticks.append(1), INSTRUCTIONS_PER_TICK)
            assert [row async for row in engine.runs(query)] == []
            return len(ticks)

    assert await instructions_with(500) < await instructions_with(50) + 10
