"""A queue's backlog is in the run store: it takes no memory, and its size costs no work."""

from __future__ import annotations

import asyncio
import sqlite3
from contextlib import closing

import pytest

import fusee
from fusee import Context, Engine, Queue, Signal
from fusee.engine.queues.admitter import Admitter
from fusee.engine.queues.runs import QueuedRuns
from fusee.engine.residency.park import RunParker
from fusee.engine.runs.run_table import QUEUES_ID
from fusee.runtime.store_sync.eviction import EvictionScanner
from tests.support.aio import in_loop, spin, until
from tests.support.locked_store import locked_store

LINE = Queue("line", concurrency=1)
go = Signal[None]("go")
order: list[str] = []


@pytest.fixture(autouse=True)
def _nothing_has_run_yet():
    order.clear()


async def note(name: str) -> None:
    order.append(name)


@fusee.workflow(queue=LINE)
async def task(ctx: Context, waits: bool = False) -> None:
    await ctx.step(note, ctx.info.id)
    if waits:
        await ctx.wait_for(go)


@fusee.workflow(queue=LINE)
async def large(ctx: Context, text: str) -> None:
    pass


async def enqueue(engine, names):
    """Start runs whose keys are the parts of their IDs before "-"."""
    views = (engine.options(queue=LINE.key(name.partition("-")[0])) for name in names)
    return await asyncio.gather(
        *(view.start(task, name) for view, name in zip(views, names, strict=True))
    )


async def leave_memory(engine):
    await spin(20)
    await engine.count()  # The store now has everything.
    engine.runtime.scheduler.parking.release_stored()


def policy_of(engine):
    queues = engine.runtime.core.queues
    assert isinstance(queues, QueuedRuns)
    return queues.admitter.queues["line"]


async def drain(engine, count):
    await engine.queues.resume(LINE)
    await until(lambda: len(order) >= count, every_s=0.001)


@in_loop
async def test_only_the_front_of_a_moving_queue_waits_in_memory_until_a_scan(tmp_path, monkeypatch):
    monkeypatch.setattr("fusee.engine.queues.runs.STAYING_RUNS_MAX", 2)
    monkeypatch.setattr(EvictionScanner, "schedule", lambda _: None)  # Only this test scans.
    async with Engine.open(tmp_path, workflows=[task, large]) as engine:
        table, parking = engine.runtime.core.table, engine.runtime.scheduler.parking
        first = await engine.start(task, "first", True)
        await until(lambda: order, every_s=0.001)
        runs = [await engine.start(large, "large", "x" * 5_000)]
        runs += await enqueue(engine, ["a-0", "a-1", "a-2"])
        while len(table.open_runs()) > 2:
            await leave_memory(engine)
        assert {run.workflow_id for run in table.open_runs()} == {"first", "a-0"}

        parking.begin_pass()
        parking.scan(10)
        while table.remembered("a-0") is not None:
            await leave_memory(engine)

        await first.signal(go, None)
        await asyncio.gather(*(run.result() for run in runs))
        assert order == ["first", "a-0", "a-1", "a-2"]


@in_loop
async def test_a_run_that_waits_briefly_is_neither_parked_nor_read_again(tmp_path, monkeypatch):
    calls = []
    monkeypatch.setattr("fusee.engine.turns.runner.build_history", calls.append)
    monkeypatch.setattr(RunParker, "park", lambda _, run: calls.append(run))
    monkeypatch.setattr(EvictionScanner, "schedule", lambda _: None)
    async with Engine.open(tmp_path, workflows=[task]) as engine:
        for run in await enqueue(engine, ["a-0", "a-1", "a-2"]):
            await run.result()

    assert (order, calls) == (["a-0", "a-1", "a-2"], [])


@in_loop
async def test_runs_in_the_store_and_in_memory_keep_one_order(tmp_path):
    async with Engine.open(tmp_path, workflows=[task]) as engine:
        await engine.queues.pause(LINE)
        runs = await enqueue(engine, [f"a-{n}" for n in range(5)])
        await leave_memory(engine)
        assert engine.runtime.core.table.open_runs() == []
        await runs[0].pause()
        await runs[1].terminate()
        await runs[3].signal(go)
        await runs[0].resume()
        await enqueue(engine, ["a-5", "b-0"])

        await drain(engine, 6)

        assert order == ["a-2", "b-0", "a-3", "a-4", "a-0", "a-5"]


@pytest.mark.parametrize("lanes_max", [2, 100])
@pytest.mark.parametrize("restarts", [False, True])
@in_loop
async def test_each_key_has_one_turn_in_each_round(tmp_path, lanes_max, restarts):
    names = [f"{key}-{n}" for key in "abcdef" for n in range(3)]
    engine = Engine.open(tmp_path, workflows=[task])
    await engine.__aenter__()
    try:
        policy_of(engine).lanes_max = lanes_max
        await engine.queues.pause(LINE)
        await enqueue(engine, names)
        await leave_memory(engine)
        if restarts:
            await engine.close()
            engine = await Engine.open(tmp_path, workflows=[task]).__aenter__()
            policy_of(engine).lanes_max = lanes_max
        assert [(info.waiting, info.running) for info in await engine.queues.list()] == [(18, 0)]

        await drain(engine, len(names))
    finally:
        await engine.close()

    assert sorted(order) == names
    assert [name[-1] for name in order] == sorted(name[-1] for name in names)


@in_loop
async def test_a_start_after_a_restart_does_not_cost_its_key_a_turn(tmp_path):
    async with Engine.open(tmp_path, workflows=[task]) as engine:
        await engine.queues.pause(LINE)
        for key in "ab":
            await engine.options(queue=LINE.key(key)).start(task, f"{key}-0", True)
        await leave_memory(engine)

    async with Engine.open(tmp_path, workflows=[task]) as engine:
        await engine.queues.resume(LINE)
        await until(lambda: order, every_s=0.001)
        await enqueue(engine, ["a-1", "b-1"])

        await engine.get(task, order[0]).signal(go)
        await until(lambda: order[1:], every_s=0.001)

    assert sorted(order) == ["a-0", "b-0"]


@in_loop
async def test_slots_that_only_the_store_has_are_counted_after_a_restart_and_a_rebuild(tmp_path):
    async with Engine.open(tmp_path, workflows=[task]) as engine:
        first = await engine.start(task, "first", True)
        await engine.start(task, "second")
        await until(lambda: order, every_s=0.001)
        await first.pause()
    with closing(sqlite3.connect(tmp_path / "runs.db")) as connection:
        connection.execute("DROP TABLE derived")

    async with Engine.open(tmp_path, workflows=[task]) as engine:
        (info,) = await engine.queues.list()
        assert (info.running, info.paused, info.waiting, order) == (1, 1, 1, ["first"])
        assert [row.id async for row in engine.runs("run.state = 'queued'")] == ["second"]
        await engine.get(task, "first").terminate()
        await engine.get(task, "second").result()


@in_loop
async def test_opening_and_admitting_take_no_more_steps_of_sqlite_with_a_larger_backlog(tmp_path):
    async def count_steps(directory, key_count, runs_per_key):
        async with Engine.open(directory, workflows=[task]) as engine:
            await engine.queues.pause(LINE)
            await enqueue(
                engine, [f"k{k}-{n}" for k in range(key_count) for n in range(runs_per_key)]
            )
            await leave_memory(engine)
        async with Engine.open(directory, workflows=[task]) as engine:
            core, steps = engine.runtime.core, []
            assert core.table.open_runs() == []
            core.table.index._connection.set_progress_handler(lambda: steps.append(None), 1)
            queues = Admitter(core, core.queues)
            queues.close()
            for _ in range(5):
                queue = queues.queues["line"]
                while (waiter := queue.take()) is None:
                    pass
                queue.release(waiter.run)
            return len(steps)

    small = await count_steps(tmp_path / "small", 5, 2)

    assert await count_steps(tmp_path / "large", 40, 15) < 1.2 * small


@in_loop
async def test_a_backlog_goes_on_after_a_restart_at_which_no_run_had_a_slot(tmp_path):
    paced = Queue("paced", rate=1, per="1s")
    async with Engine.open(tmp_path, workflows=[task], queues=[paced]) as engine:
        await engine.options(queue=paced).run(task, "first")
        await engine.options(queue=paced).start(task, "second")
        await leave_memory(engine)

    async with Engine.open(tmp_path, workflows=[task], queues=[paced]) as engine:
        await engine.get(task, "second").result("20s")

    assert order[-1] == "second"


@in_loop
async def test_a_schedule_with_a_queue_is_put_while_the_store_cannot_be_written(tmp_path):
    async with Engine.open(tmp_path, workflows=[task]) as engine:
        daily = fusee.Every("1d")
        with locked_store(tmp_path):
            await engine.run(task, "not in the store")

            await engine.schedules.options(queue=LINE).put("daily", daily, task)
            with pytest.raises(fusee.UnknownQueue, match=r"known: line"):
                await engine.schedules.options(queue="lien").put("misspelt", daily, task)

        assert [row.name for row in await engine.schedules.list()] == ["daily"]


@in_loop
async def test_a_queue_that_could_not_be_loaded_does_not_look_unknown(tmp_path):
    async with Engine.open(tmp_path, workflows=[task]) as engine:
        await engine.run(task, "first")
        await leave_memory(engine)
    with closing(sqlite3.connect(tmp_path / "runs.db")) as connection, connection:
        connection.execute("UPDATE runs SET version = 'damaged' WHERE id = ?", (QUEUES_ID,))

    async with Engine.open(tmp_path, workflows=[task]) as engine:
        with pytest.raises(fusee.RunStoreDamaged):
            await engine.schedules.options(queue=LINE).put("daily", fusee.Every("1d"), task)
