"""A reader sees only what is durable, and goes on by itself after a crash or a failover."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, suppress
from itertools import count

import pytest

import fusee
from fusee.engine.streams.append import totals_of
from sim.harness.engine_group import Group
from tests.embed.streams.reading import (
    collect,
    order,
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
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, spin, until
from tests.support.engines import engine_of, formatted
from tests.support.fakes.crash_device import CrashDevice, Failure
from tests.worker.deployment import deployed, in_time


def appended_count(engine):
    core = engine.runtime.core
    return totals_of(core, core.table.latest("a")).count


@pytest.mark.parametrize("surviving", [0, 2])
@pytest.mark.parametrize("reads_on", [0, 1, 2])
@in_loop
async def test_a_reader_sees_an_undecided_item_only_if_the_next_primary_keeps_it(
    reads_on, surviving
):
    commits = [True]
    group = Group(lambda: commits[0], has_stores=True)
    async with AsyncExitStack() as stack:
        replicas = [await stack.enter_async_context(group.joined(speaker)) for _ in range(3)]
        first, second = replicas[:2]
        group.elect(first)
        run, seen = await spoken(first.engine, "url decided"), []
        await run.latest(url)

        async def read():
            async for item in replicas[reads_on].engine.get(speaker, "a").read(url):
                seen.append(item)

        reading = asyncio.ensure_future(read())
        await until(lambda: seen)
        commits[0] = False
        sending = asyncio.ensure_future(run.signal(order, "url undecided"))
        await until(lambda: appended_count(first.engine) == 2)
        await spin(30)
        assert values(seen) == ["decided"]
        sending.cancel()

        commits[0] = True
        group.elect(second, surviving)
        await tell(run, "url later")
        await until(lambda: seen[-1].value == "later")
        group.elect(first)  # Its totals must have forgotten what it took back.
        await tell(run, "url last", "end")
        await reading

        assert values(seen) == ["decided", *["undecided"][:surviving], "later", "last"]
        assert [item.offset for item in seen] == list(range(1, len(seen) + 1))
        assert await collect(run.read(url)) == seen


@in_loop
async def test_the_end_of_a_run_ends_no_reading_before_it_is_committed():
    commits = [True]
    group = Group(lambda: commits[0], has_stores=True)
    async with group.joined(speaker) as first, group.joined(speaker) as second:
        group.elect(first)
        run = await spoken(first.engine)
        commits[0] = False
        ending = asyncio.ensure_future(run.terminate())
        await until(lambda: not first.engine.runtime.core.table.open_count)
        reading = asyncio.ensure_future(collect(run.read(tokens)))
        await until_waiting(first.engine.runtime.core.table)
        ending.cancel()

        commits[0] = True
        group.elect(second)
        await tell(run, "say a", "end")

        assert values(await reading) == ["a"]


@pytest.mark.parametrize("landed_bytes", [0, 1 << 20])
@in_loop
async def test_a_reader_has_seen_only_what_survives_a_stop_at_any_write(landed_bytes):
    async def life(device, seen):
        async with engine_of(device, [speaker], drain_s=0) as engine:
            run = await engine.options(request_id="r").start(speaker, "a")

            async def read():
                async for entry in run.read(tokens, after=seen[-1].offset if seen else None):
                    seen.append(entry)

            async def write():
                for one in ("say a b", "url here", "continue", "say c", "end"):
                    with suppress(fusee.WorkflowFinished):
                        await run.signal(order, one, signal_id=one)

            for ended in await asyncio.gather(read(), write(), return_exceptions=True):
                if ended is not None:
                    raise ended
            return await collect(run.read(tokens)), await collect(run.read(url))

    for point in count():
        device, seen = formatted(CrashDevice()), []
        device.failure = Failure(device.call_count + 1 + point, landed_bytes=landed_bytes)
        with suppress(fusee.EngineError, OSError):
            await life(device, seen)
        if not device.has_failed:
            break
        items, urls = await life(device.survivor(), seen)

        assert seen == items, point
        assert (values(items)[-1], values(urls)) == ("c", ["here"]), point
    assert point > 5


@with_manual_time
async def test_a_client_reads_without_a_worker_and_across_a_restart_of_the_server(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, speaker)
        client = await site.join()
        reader = (await spoken(client, "say a b")).read(tokens)
        await take(reader, 2)
        await in_time(worker.close())
        run = client.get(speaker, "a")
        assert values(await take(run.read(tokens), 2)) == ["a", await run.latest(tokens)]
        reading = asyncio.ensure_future(collect(reader))
        await until_waiting(site.server.runtime.core.table)

        await site.stop_server()
        await site.start_server()
        (worker,) = await in_time(site.workers(1, speaker))
        await in_time(tell(run, "say c"))
        await until(lambda: appended_count(worker) > 2)  # It has the totals from the server.
        await tell(run, "end")

        assert [(one.value, one.offset) for one in await in_time(reading)] == [("c", 3)]


@with_manual_time
async def test_a_client_that_has_stored_a_start_reads_the_run_of_that_start(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, speaker)
        client = await site.join()
        await (await spoken(client, "say old", "end")).result()
        await in_time(worker.close())

        for name in ("a", "new"):
            await spoken(
                client.options(wait_for_worker=False, reuse="allow"), "say new", "end", name=name
            )
        reads = asyncio.gather(
            *(collect(client.get(speaker, n).read(tokens)) for n in ("a", "new"))
        )
        assert (await page_of(client, "a", None, "tokens")).entries == []
        with pytest.raises(TimeoutError):
            await client.get(speaker, "a").latest(tokens, timeout=0)
        await site.join(speaker)

        assert list(map(values, await in_time(reads))) == [["new"], ["new"]]
