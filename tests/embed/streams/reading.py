"""A workflow that writes what signals tell it to, and an engine of each mode to read it through."""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest

from fusee import Context, Engine, Signal, Stream, StreamItem, workflow
from fusee.api.requests import ReadItemsRequest
from tests.embed.group.test_calls import three
from tests.support.waiting import until
from tests.worker.deployment import deployed

tokens, url = Stream[str]("tokens"), Stream[str]("url")
order = Signal[str]("order")
errors: list[Exception] = []
"""What `stumble` raises next, after a part of its answer."""
in_every_mode = pytest.mark.parametrize("mode", ["standalone", "backup", "client"])


async def say(words: list[str]) -> None:
    for word in words:
        await tokens.write(word)


async def count_to(end: int) -> None:
    await say([str(number) for number in range(end)])


async def stumble() -> None:
    await tokens.write("half")
    if errors:
        raise errors.pop()


@workflow
async def speaker(ctx: Context) -> None:
    while True:
        match (await ctx.wait_for(order)).split():
            case ["say", *words]:
                await ctx.step(say, words)
            case ["count", end]:
                await ctx.step(count_to, int(end))
            case ["url", word]:
                await url.write(word)
            case ["stumble"]:
                await ctx.step(stumble)
            case ["continue"]:
                return ctx.continue_as_new()
            case ["fail"]:
                raise ValueError
            case _:
                return None


async def tell(run, *orders):
    for one in orders:
        await run.signal(order, one)


async def spoken(engine, *orders, name="a"):
    """Start a run, and give it orders."""
    run = await engine.start(speaker, name)
    await tell(run, *orders)
    return run


async def collect(reader):
    return [entry async for entry in reader]


async def take(reader, count):
    return [await anext(reader) for _ in range(count)]


def values(entries):
    """Return the value of each item, and the position of each restart marker."""
    return [one.value if type(one) is StreamItem else one.position for one in entries]


def page_of(engine, *fields, **named):
    return engine.runtime.client.call(ReadItemsRequest(*fields, **named))


async def until_waiting(table, count=1):
    """Wait until so many readers wait on the engine or the server that has this table."""
    await until(lambda: table.tail is not None and table.tail.waiter_count == count)


@asynccontextmanager
async def engine_in(mode, directory):
    """Yield an engine to read through, and the run table that answers it."""
    if mode == "standalone":
        async with Engine.open(":memory:", workflows=[speaker]) as engine:
            # With `pytest --server`, the engine is a worker, which keeps no items.
            yield engine, getattr(engine, "server", engine).runtime.core.table
    elif mode == "backup":
        async with three(speaker) as (_, (primary, backup, _)):
            yield backup.engine, primary.engine.runtime.core.table
    else:
        async with deployed(directory) as site:
            await site.workers(1, speaker)
            yield await site.join(), site.server.runtime.core.table
