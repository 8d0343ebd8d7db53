"""Where the reader of a handle begins, and how long it waits."""

import asyncio
from types import SimpleNamespace

import pytest

from fusee import Engine, NoQuorum
from fusee.client import retries
from tests.embed.streams.reading import (
    collect,
    engine_in,
    errors,
    in_every_mode,
    speaker,
    spoken,
    tell,
    tokens,
    until_waiting,
    url,
    values,
)
from tests.support.aio import in_loop
from tests.worker.deployment import deployed


@in_every_mode
@in_loop
async def test_a_start_that_finds_a_retry_reads_the_items_that_it_has_kept(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, _):
        errors.append(ConnectionError())
        first = await spoken(engine, "say kept", "stumble")
        await collect(first.read(tokens))
        retried = await first.retry()

        found = await engine.options(on_conflict="use_existing").start(speaker, "a")
        await tell(found, "end")

        assert values(await collect(found.read(tokens))) == ["kept", "half", 4, "half"]
        assert values(await collect(retried.read(tokens))) == ["half"]


@in_loop
async def test_waits_that_are_shorter_than_a_round_trip_get_the_item():
    async def call_slowly(request):
        await asyncio.sleep(0.05)
        return await engine.runtime.client.call(request)

    async with Engine.open(":memory:", workflows=[speaker]) as engine:
        run = await spoken(engine, "url one")
        await run.latest(url)
        reader = run.read(url)
        reader._client = SimpleNamespace(call=call_slowly)

        answers = [await reader.wait("5ms") for _ in range(1000)]

        assert answers[-1]
        assert (await anext(reader)).value == "one"


@in_every_mode
@in_loop
async def test_a_wait_that_has_timed_out_leaves_no_waiter_and_loses_no_item(mode, tmp_path):
    async with engine_in(mode, tmp_path) as (engine, table):
        run = await spoken(engine)
        reader = run.read(url)

        assert [await reader.wait(timeout) for timeout in ("5ms", 0, "5ms")] == [False] * 3

        await until_waiting(table, 0)
        await tell(run, "url one", "end")
        assert values(await collect(reader)) == ["one"]


@in_loop
async def test_calls_that_wait_for_no_item_fail_without_a_server(tmp_path, monkeypatch):
    async with deployed(tmp_path) as site:
        run = (await site.join()).get(speaker, "a")
        await site.server.close()
        monkeypatch.setattr(retries, "CALL_S", 0.05)
        reader = run.read(url)

        assert not await reader.wait("100ms")
        with pytest.raises(NoQuorum):
            await reader.wait(0)
        with pytest.raises(NoQuorum):
            await run.latest(url, timeout=0)
