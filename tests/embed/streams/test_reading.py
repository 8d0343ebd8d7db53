"""`Run.read` and `Run.latest`: order, offsets, chains, ends and errors, in every mode."""

from __future__ import annotations

import asyncio
import gc
from contextlib import suppress

import pytest

import fusee
from fusee import Engine, RunNotFound, Stream, StreamItem, StreamRestart, WorkflowFinished
from fusee.engine.reports.page_types import ItemEntry
from fusee.engine.streams.read import RUNS_MAX
from fusee.io.host.environment import Environment
from fusee.record.items import RUN_OFFSETS
from fusee.record.kinds import Status
from fusee.runtime.backends.standalone import open_memory_backend
from fusee.sdk.registry import Registry
from fusee.testing import Faults, Simulator
from tests.embed.streams.reading import (
    collect,
    engine_in,
    errors,
    in_every_mode,
    page_of,
    speaker,
    spoken,
    take,
    tell,
    tokens,
    until_waiting,
    url,
    values,
)
from tests.support.aio import in_loop, in_loop_ahead, let_pass, spin, until


def in_memory(**environment):
    return Engine(open_memory_backend, Registry([speaker]), environment=Environment(**environment))


@in_every_mode
@in_loop
async def test_a_reader_gets_each_item_as_it_commits_and_ends_with_the_run(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, table):
        run = await spoken(engine)
        reader = run.read(tokens)
        first = asyncio.ensure_future(take(reader, 2))
        await until_waiting(table)

        await tell(run, "say a b", "url here")
        assert await first == [StreamItem("a", 1, 2, 1, 1), StreamItem("b", 2, 2, 1, 1)]
        rest = asyncio.ensure_future(collect(reader))
        await until_waiting(table)
        await tell(run, "say c", "end")

        assert await rest == [StreamItem("c", 4, 5, 1, 1)]
        assert await collect(run.read("url")) == [StreamItem("here", 3, None, 0, 1)]
        assert await collect(run.read("unused")) == await collect(reader) == []
        assert table.tail.waiter_count == 0


@in_every_mode
@in_loop
async def test_a_reader_resumes_after_any_offset_in_the_store_or_in_the_tail(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, table):
        run = await spoken(engine, "count 5000", "url stored")
        await run.latest(url)
        await engine.count()  # The store catches up.
        assert not table.tail.runs
        await tell(run, "count 3", "end")
        items = await collect(run.read(tokens))

        assert values(items) == [*map(str, range(5000)), "0", "1", "2"]
        for index in (0, 1777, 4999, 5000, 5002):
            resumed = engine.get(speaker, "a").read(tokens, after=items[index].offset)
            assert await collect(resumed) == items[index + 1 :]


@in_every_mode
@in_loop
async def test_a_reader_follows_continue_as_new_but_not_a_later_start(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, _):
        run = await spoken(engine)
        reading = asyncio.ensure_future(collect(run.read(tokens)))
        await tell(run, "url old", "say a", "continue", "continue", "say b", "end")
        await run.result()
        later = await spoken(engine.options(reuse="allow"), "say other", "end")

        items = await reading
        assert [(one.value, one.ordinal) for one in items] == [("a", 1), ("b", 3)]
        assert [one.offset for one in items] == [2, 2 * RUN_OFFSETS + 1]
        assert await collect(run.read(tokens)) == items
        assert await collect(engine.get(speaker, "a").read(tokens, after=2)) == items[1:]
        assert values(await collect(engine.get(speaker, "a").read(tokens))) == ["other"]
        assert (await run.latest(url), await run.latest(tokens)) == ("old", "b")
        with pytest.raises(WorkflowFinished, match="no item to the stream 'url', and has ended"):
            await later.latest(url)
        with pytest.raises(ValueError, match="not in one chain with run 4"):
            await collect(later.read(tokens, after=2))


@in_loop
async def test_a_long_chain_of_runs_without_items_is_followed_to_its_end():
    async with in_memory() as engine:
        run = await spoken(engine, "url first", *["continue"] * (RUNS_MAX + 2), "say last", "end")

        (item,) = await collect(run.read(tokens))
        await engine.count()

        assert (item.value, item.ordinal) == ("last", RUNS_MAX + 3)
        assert await collect(run.read(tokens, after=item.offset)) == []
        assert await engine.get(speaker, "a").latest(url) == "first"


@in_every_mode
@in_loop
async def test_latest_waits_for_the_first_value_and_then_returns_the_newest(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, table):
        run = await spoken(engine)
        for timeout in (0, 0.001):
            with pytest.raises(TimeoutError, match="no item to the stream 'url' within"):
                await run.latest(url, timeout=timeout)
        await until_waiting(table, 0)
        waiting = asyncio.ensure_future(engine.get(speaker, "a").latest(url))
        await until_waiting(table)

        await tell(run, "say a", "continue", "url one")
        assert await waiting == "one"
        await tell(run, "url two", "say b")
        await take(run.read(tokens), 2)

        assert await run.latest(url, timeout=0) == "two"


@in_every_mode
@in_loop
async def test_bad_offsets_and_missing_runs_are_refused(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, _):
        run = await spoken(engine, "say a", "continue", "say b", "end")
        await run.result()
        nobody = engine.get(speaker, "nobody")

        for offset in (2, RUN_OFFSETS + 2, 2 * RUN_OFFSETS + 1, 2**63 - 1):
            with pytest.raises(ValueError, match=f"no item of 'a' has the offset {offset}"):
                await collect(run.read(tokens, after=offset))
        for call in (collect(nobody.read(tokens)), nobody.latest(tokens)):
            with pytest.raises(RunNotFound, match="no run has the ID 'nobody'"):
                await call

        await engine.delete("a", 1)
        for _ in range(2):  # The second time, the store has deleted the run too.
            with pytest.raises(RunNotFound, match="run a/1 is gone"):
                await collect(run.read(tokens))
            assert values(await collect(run.read(tokens, after=1))) == ["b"]
            assert await run.latest(tokens) == "b"
            await engine.count()


@in_loop
async def test_the_items_of_a_deleted_run_are_no_latest_value():
    async with in_memory() as engine:
        run = await spoken(engine, "url secret", "continue", "say a", "continue", "end")
        await run.result()
        await engine.count()
        await engine.delete("a", 1)
        await engine.delete("a", 2)

        with pytest.raises(WorkflowFinished):
            await run.latest(url)


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"after": "7"}, TypeError),
        ({"after": True}, TypeError),
        ({"after": -1}, ValueError),
        ({"after": 2**63}, ValueError),
    ],
    ids=str,
)
@in_loop
async def test_an_argument_that_is_no_offset_is_refused_at_the_call(arguments, error):
    async with in_memory() as engine:
        with pytest.raises(error, match="pass the offset of an item"):
            engine.get(speaker, "a").read(tokens, **arguments)


@in_loop
async def test_a_value_of_another_type_names_its_offset_and_the_reader_can_go_on():
    async with in_memory() as engine:
        run = await spoken(engine, "say a b", "end")
        reader = run.read(Stream[int]("tokens"))

        for offset in (1, 2):
            with pytest.raises(fusee.DecodeError, match="stream 'tokens'") as raised:
                await anext(reader)
            assert f"after={offset}" in raised.value.__notes__[-1]
        assert await collect(reader) == []


@pytest.mark.parametrize("end", ["fail", "terminate", "cancel"])
@in_loop
async def test_reading_ends_without_an_error_however_the_run_ends(end):
    async with in_memory() as engine:
        run = await spoken(engine, "say a")
        reading = asyncio.ensure_future(collect(run.read(tokens)))
        await run.latest(tokens)
        await until_waiting(engine.runtime.core.table)

        await (tell(run, end) if end == "fail" else getattr(run, end)())

        assert values(await reading) == ["a"]


@in_every_mode
@in_loop
async def test_a_retry_tells_a_reader_that_the_failed_step_begins_again(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, _):
        errors.append(ConnectionError())
        run = await spoken(engine, "url kept", "say a", "stumble")
        before = await collect(run.read(tokens))
        retried = await run.retry()
        await tell(run, "end")

        restart, item = await collect(run.read(tokens, after=before[-1].offset))
        assert restart == StreamRestart(RUN_OFFSETS, before[-1].position, 1, 2)
        assert await collect(run.read(tokens, after=restart.offset)) == [item]
        assert await collect(retried.read(tokens)) == [item]
        assert await collect(engine.get(speaker, run.id).read(tokens)) == [*before, restart, item]
        assert values(await collect(run.read(tokens, restarts=False))) == ["a", "half", "half"]
        assert values(await collect(run.read(url))) == [await retried.latest(url)] == ["kept"]


@pytest.mark.parametrize(("to", "expected"), [(2, ["a", 2, "a"]), (3, ["a"])])
@in_loop
async def test_a_waiting_reader_follows_a_reset_and_a_fork_has_only_its_own_items(to, expected):
    async with in_memory() as engine:
        run = await spoken(engine, "say a")
        reading = asyncio.ensure_future(collect(run.read(tokens)))
        await until(run.journal, lambda journal: len(journal) >= 3)

        fork = await run.reset(to=to, new_id="fork", repeat_effects=True)
        await run.reset(to=to, repeat_effects=True)
        for one in (run, fork):
            await tell(one, "end")

        assert values(await reading) == expected
        assert values(await collect(fork.read(tokens))) == expected[2:]


@in_loop
async def test_the_handle_of_a_debounced_start_reads_the_run_that_the_start_causes():
    async with in_memory() as engine:
        first = await spoken(engine, "url first", "say first")
        await first.latest(tokens)
        second = await engine.options(debounce=0.001).start(speaker, "a")
        reads = asyncio.gather(collect(second.read(tokens)), second.latest(url))

        await tell(first, "continue", "end")
        await first.result()
        await tell(second, "url second", "say second", "end")

        items, newest = await reads
        assert values(items) == [newest] == ["second"]


@pytest.mark.stays("which runs are parked")
@in_loop
async def test_a_reader_neither_loads_a_parked_run_nor_reads_its_journal():
    async with in_memory(park_after_s=0.0) as engine:
        table, statements = engine.runtime.core.table, []
        run = await spoken(engine, "say a", "continue", "say b")
        await take(run.read(tokens), 2)
        while table.open_runs():
            await engine.count()
        table.index._connection.set_trace_callback(statements.append)

        reader = run.read(tokens)
        assert values(await take(reader, 2)) == ["a", await run.latest(tokens)] == ["a", "b"]
        waiting = asyncio.ensure_future(collect(reader))
        await until_waiting(table)

        assert not table.open_runs()
        assert statements
        assert [one for one in statements if "head" in one or "chunks" in one] == []
        await tell(run, "say c", "end")
        assert values(await waiting) == ["c"]


@in_loop_ahead
async def test_a_wait_that_is_cancelled_or_outlasts_one_request_loses_nothing(loop):
    async with in_memory() as engine:
        run, table = await spoken(engine), engine.runtime.core.table
        reader = run.read(tokens)
        with suppress(TimeoutError):
            await asyncio.wait_for(anext(reader), 0.001)
        assert table.tail.waiter_count == 0
        sharing = asyncio.gather(anext(reader), anext(reader))
        await until_waiting(table)

        let_pass(60)
        await spin()
        await tell(run, "say a b")

        assert values(await sharing) == ["a", "b"]


@in_loop
async def test_a_reader_that_stalls_holds_one_page_and_delays_no_writer():
    async with in_memory() as engine:
        run = await spoken(engine, "count 20000", "url done")
        await run.latest(url)
        stalled = run.read(tokens)
        await anext(stalled)

        await tell(run, "count 20000", "end")
        await run.result()

        assert sum(type(one) is ItemEntry for one in gc.get_referents(stalled._entries)) < 5000
        assert engine.runtime.core.table.open_tail().waiter_count == 0


@in_loop
async def test_items_of_other_streams_wake_no_reader_and_a_long_read_lets_other_tasks_run():
    async with in_memory() as engine:
        run, table = await spoken(engine, "url first"), engine.runtime.core.table
        reader = run.read(url)
        await anext(reader)
        waiting = asyncio.ensure_future(anext(reader))
        await until_waiting(table)
        (wake,) = table.tail._waiters["a"]["url"]

        await tell(run, "count 20000")
        await take(run.read(tokens), 20_000)
        assert list(table.tail._waiters["a"]["url"]) == [wake]
        await tell(run, "url second", "end")
        await run.result()
        other = asyncio.ensure_future(asyncio.sleep(0))
        await collect(run.read(tokens))

        assert other.done()
        assert (await waiting).value == "second"


@in_every_mode
@in_loop
async def test_one_request_reads_all_streams_or_their_last_entries(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, _):
        run = await spoken(engine, "say a b", "url here", "say c")
        await take(run.read(tokens), 3)

        page = await page_of(engine, "a", None, None, last=2)
        await tell(run, "fail")
        end = await page_of(engine, "a", 1, None, page.after, wait_ms=None)

        assert (page.streams, page.status, page.has_more) == (["tokens", "url"], 0, False)
        assert [(one.stream, one.value) for one in page.entries] == [
            ("url", b'"here"'),
            ("tokens", b'"c"'),
        ]
        assert (end.entries, end.status) == ([], Status.FAILED)


@in_loop
async def test_a_waiting_reader_learns_that_its_engine_closes():
    async with in_memory() as engine:
        reading = asyncio.ensure_future(collect((await spoken(engine)).read(tokens)))
        await until_waiting(engine.runtime.core.table)

    await until(reading.done)
    assert type(reading.exception()) is fusee.EngineStopped


def test_synchronous_code_reads_too():
    with Engine.open(":memory:", workflows=[speaker]) as engine:
        run = engine.sync.start(speaker, "a")
        run.signal("order", "say a b")
        reader = run.read(tokens, restarts=False)

        assert (next(reader).value, run.latest(tokens, timeout="1h")) == ("a", "b")
        run.signal("order", "end")
        assert values(reader) == values(run.read("tokens", after=1)) == ["b"]


@pytest.mark.parametrize("seed", range(4))
def test_a_reader_in_the_simulator_resumes_across_crashes(seed):
    sim = Simulator(workflows=[speaker], seed=seed, faults=Faults(crash=0.1))

    async def scenario(sim):
        run = await spoken(sim.engine)
        reading = asyncio.ensure_future(collect(run.read(tokens)))
        await tell(run, "say a b", "url here", "continue", "say c", "end")
        items = await reading
        assert items == await collect(run.read(tokens))
        assert await run.latest(url, timeout="1d") == "here"
        assert values(items)[-1] == "c"

    sim.run(scenario)


def test_the_simulator_reports_a_reader_that_waits_for_ever():
    sim = Simulator(workflows=[speaker], seed=1)

    async def scenario(sim):
        await collect((await spoken(sim.engine)).read(tokens))

    with pytest.raises(AssertionError, match="still waiting"):
        sim.run(scenario)
