"""The application's loop does not read a long journal from the run store (BG-5)."""

from __future__ import annotations

import asyncio
import sqlite3
from contextlib import closing

import pytest

from fusee import Context, Engine, Query, RunStoreDamaged, workflow
from fusee.client.journal_prefetch import JournalPrefetcher
from tests.support.aio import in_loop
from tests.support.virtual_time import run_in_virtual_time

size = Query[None, int]("size")


async def fetch() -> str:
    return "x" * 100_000


@workflow
async def large(ctx: Context, wait_s: int) -> str:
    texts = [await ctx.step(fetch) for _ in range(3)]
    ctx.on_query(size)(lambda: len(texts))
    return await ctx.wait_for("go", timeout=wait_s, default="late") if wait_s else "done"


def statements_of(engine):
    """Return a list that gets the statements of the connection that the loop uses."""
    statements = []
    engine.runtime.core.table.index._connection.set_trace_callback(statements.append)
    return statements


def reads_a_journal(statements):
    return any("FROM chunks" in statement for statement in statements)


CALLS = {
    "query": lambda run: run.query(size),
    "describe": lambda run: run.describe(),
    "result": lambda run: run.result(),
    "signal": lambda run: run.signal("go", "gone"),
    "cancel": lambda run: run.cancel(),
    "timer": lambda run: asyncio.sleep(200),
}


@pytest.mark.parametrize("call", CALLS)
def test_a_parked_run_wakes_without_a_read_on_the_loop(tmp_path, call):
    async def check(engine):
        table = engine.runtime.core.table
        run = await engine.start(large, "large", 100)
        await asyncio.sleep(30)
        assert table.remembered("large") is None
        statements = statements_of(engine)

        await CALLS[call](run)
        await asyncio.sleep(200)

        assert not reads_a_journal(statements)
        assert (table.open_count, table.index.prefetched) == (0, {})
        assert table.latest("large") is not None
        assert reads_a_journal(statements)  # A look-up that nothing has prepared does read it.

    run_in_virtual_time(check, tmp_path, large)


def test_a_finished_run_is_read_ahead_together_with_the_newest_of_its_id(tmp_path):
    async def check(engine):
        run = await engine.start(large, "large", 0)
        await run.result()
        await engine.options(reuse="allow").run(large, "large", 0)
        await asyncio.sleep(30)
        statements = statements_of(engine)

        await asyncio.gather(run.query(size), run.describe(), run.result())

        assert statements
        assert not reads_a_journal(statements)

    run_in_virtual_time(check, tmp_path, large)


def test_a_call_does_not_wait_for_a_thread_that_makes_no_progress(tmp_path):
    async def check(engine):
        await engine.run(large, "large", 0)
        await asyncio.sleep(30)
        runtime, stuck = engine.runtime, []
        stored = runtime.feeder.stored
        prefetcher = JournalPrefetcher(
            runtime.core,
            stored.index,
            stored.place,
            lambda work, _: stuck.append(work),
            runtime.wake_loop,
        )
        runtime.core.background.use_prefetcher(prefetcher)

        with closing(prefetcher):
            assert await engine.get(large, "large").result() == "done"
            stuck.pop()()
            await asyncio.sleep(1)

        assert not prefetcher.is_reading

    run_in_virtual_time(check, tmp_path, large)


@pytest.mark.parametrize("keys", [None, [bytes(range(32))]], ids=["plain", "encrypted"])
@in_loop
async def test_concurrent_calls_get_their_answers_from_a_real_thread(tmp_path, keys):
    async with Engine.open(tmp_path, workflows=[large], key=keys) as engine:
        run = await engine.start(large, "large", 0)
        await run.result()
        await engine.options(reuse="allow").run(large, "large", 0)
        await engine.count()

        count, info, result = await asyncio.gather(run.query(size), run.describe(), run.result())

        assert (count, info.journal_operations, len(info.later_runs), result) == (3, 3, 1, "done")


@in_loop
async def test_damage_that_the_thread_meets_fails_only_its_call(tmp_path):
    async with Engine.open(tmp_path, workflows=[large]) as engine:
        await engine.run(large, "large", 0)
        await engine.count()
        with closing(sqlite3.connect(tmp_path / "runs.db", timeout=240)) as other, other:
            other.execute("DELETE FROM chunks")

        with pytest.raises(RunStoreDamaged):
            await engine.get(large, "large").result()

        assert engine.runtime.stopped is None
