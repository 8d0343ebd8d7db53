"""A parked run with a long journal keeps its code while there is room (PK-11)."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from fusee import Context, Engine, Query, Signal, Update, WorkflowCancelled, workflow
from fusee.base.limits import MIB
from fusee.engine.residency import park
from fusee.engine.residency.memory_budget import MemoryBudget
from fusee.engine.residency.weight import weight_of
from tests.support.aio import in_loop
from tests.support.virtual_time import run_in_virtual_time

pytestmark = pytest.mark.stays("which runs have their code in memory")

add, total, end = Update[int, int]("add"), Query[None, int]("total"), Signal[str]("end")
loads = Counter()


async def one() -> int:
    return 1


@workflow
async def counter(ctx: Context, steps: int) -> int:
    loads[ctx.info.id] += 1
    count = sum([await ctx.step(one) for _ in range(steps)])
    ctx.on_query(total)(lambda: count)

    @ctx.on_update(add)
    def on_add(more: int) -> int:
        nonlocal count
        count += more
        return count

    match await ctx.wait_for(end):
        case "child":
            return count + await ctx.child(counter, "child", steps)
        case "continue":
            return ctx.continue_as_new(1)
    return count


async def rest():
    await asyncio.sleep(30)


async def parked(engine, workflow_id, steps=20):
    run = await engine.start(counter, workflow_id, steps)
    await rest()
    return run


def in_memory(engine):
    return {run.workflow_id: run for run in engine.runtime.core.table.open_runs()}


def with_cache(check):
    async def work(engine):
        engine.runtime.scheduler.parking.cached_bytes_max = MIB
        await check(engine)

    def test(tmp_path, monkeypatch):
        loads.clear()
        monkeypatch.setattr(park, "CACHED_RUNS_MAX", 3)
        run_in_virtual_time(work, tmp_path, counter)

    return test


@with_cache
async def test_messages_and_results_of_children_need_no_replay(engine):
    run = await parked(engine, "a")
    assert in_memory(engine)["a"].is_parked
    assert await run.query(total) == 20
    await rest()
    assert await run.update(add, 2) == 22
    await rest()
    await run.signal(end, "child")
    await rest()
    assert [one.is_parked for one in in_memory(engine).values()] == [True, True]
    await engine.get(counter, "child").signal(end, "")

    assert await run.result() == 42
    assert loads == {"a": 1, "child": 1}


@with_cache
async def test_a_cached_run_is_cancelled_reset_paused_and_continued(engine):
    cancelled, reset, paused = [await parked(engine, name) for name in "abc"]

    await cancelled.cancel()
    reset = await reset.reset(to=5, repeat_effects=True)
    await reset.signal(end, "")
    await paused.pause()
    await paused.signal(end, "continue")
    await rest()
    assert not in_memory(engine)
    await paused.resume()
    await rest()
    await engine.get(counter, "c").signal(end, "")

    with pytest.raises(WorkflowCancelled):
        await cancelled.result()
    assert (await reset.result(), await paused.result()) == (20, 1)


@with_cache
async def test_a_run_with_a_short_journal_leaves_memory(engine):
    await parked(engine, "a", steps=5)

    assert not in_memory(engine)


@with_cache
async def test_the_oldest_run_leaves_a_cache_that_is_full_by_count_or_by_size(engine):
    runs = [await parked(engine, name) for name in "abcd"]
    assert set(in_memory(engine)) == set("bcd")

    engine.runtime.scheduler.parking.cached_bytes_max = weight_of(in_memory(engine)["b"]) * 5 // 2
    assert await runs[0].update(add, 1) == 21
    await rest()
    await parked(engine, "too large", steps=300)

    assert set(in_memory(engine)) == set("ad")


@with_cache
async def test_the_budget_drops_cached_code_before_that_of_a_run_that_has_waited_longer(engine):
    await parked(engine, "not parked yet", steps=2_000)
    await parked(engine, "cached", steps=500)
    await asyncio.sleep(5)
    runs, runtime = in_memory(engine), engine.runtime
    assert [run.is_parked for run in runs.values()] == [False, True]
    room = sum(map(weight_of, runs.values())) - 1
    budget = MemoryBudget(runtime.core, runtime.scheduler.parking, room)

    assert budget.begin(room)
    while budget.advance(10):
        pass

    assert [name for name, run in runs.items() if run.program] == ["not parked yet"]


@in_loop
async def test_an_engine_in_memory_has_no_cache_and_another_an_eighth_of_its_budget(tmp_path):
    for path, expected in ((":memory:", 0), (tmp_path, 2 * MIB)):
        async with Engine.open(path, workflows=[counter], memory_bytes=16 * MIB) as engine:
            assert engine.runtime.scheduler.parking.cached_bytes_max == expected
