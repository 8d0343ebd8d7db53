"""The engine and other runs survive errors and values whose `str` or `repr` raises.

Such errors are common: a step's error is rebuilt without its constructor, so a `__repr__` that
reads an attribute which could not be stored may raise.
"""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from fusee import Context, Query, QueryFailed, Retry, WorkflowFailed, workflow
from fusee.embed.engine import Engine
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

ask: Query[None, int] = Query[None, int]("ask")


class Response:
    status = 503


class Speechless(Exception):
    """Says what it is as long as it has the response, which no payload can hold."""

    def __init__(self, response: Response | None) -> None:
        super().__init__()
        self.response: Any = response

    def __str__(self) -> str:
        return f"status {self.response.status}"

    __repr__ = __str__


async def refused() -> None:
    raise Speechless(Response())


async def mute() -> None:
    raise Speechless(None)


@workflow
async def passes_on(ctx: Context) -> None:
    await ctx.step(refused)


@workflow
async def tries_again(ctx: Context) -> None:
    await ctx.options(retry=Retry(2, initial=0)).step(mute)


@workflow
async def returns_something_else(ctx: Context) -> Any:
    ctx.continue_as_new()  # fusee: ignore
    return Speechless(None)


@workflow
async def calls_back(ctx: Context) -> None:
    class Target:
        __repr__ = Speechless.__repr__

        def call(self) -> None:
            raise Speechless(None)

    asyncio.get_running_loop().call_soon(Target().call)
    await ctx.sleep(0)
    raise Speechless(None)


@workflow
async def sound(ctx: Context) -> int:
    return 7


@pytest.mark.parametrize(
    "speechless", [passes_on, tries_again, returns_something_else, calls_back], ids=repr
)
def test_a_run_that_ends_by_a_speechless_error_fails_and_stops_no_other(speechless: Any) -> None:
    @in_loop
    async def claim() -> None:
        async with opened(speechless, sound, strict=False) as world:
            with pytest.raises(WorkflowFailed, match="run w/1 failed"):
                await world.finish(world.engine.run(speechless, "w"))
            assert await world.engine.run(sound, "s") == 7

    claim()


@in_loop
async def test_a_query_whose_handler_raises_one_has_failed() -> None:
    @workflow
    async def asked(ctx: Context) -> None:
        @ctx.on_query(ask)
        def answer() -> int:
            raise Speechless(None)

        await ctx.sleep(1)

    async with Engine.open(":memory:", workflows=[asked]) as engine:
        run = await engine.start(asked, "w")
        with pytest.raises(QueryFailed, match="query 'ask' raised"):
            await run.query(ask)
