"""A primary rejects a call that it cannot decode, without affecting other calls."""

from __future__ import annotations

import asyncio

import msgspec
import pytest

from fusee import Engine
from fusee.api.requests import ListRunsRequest
from fusee.base.errors import BadQuery, EngineError, PayloadTooLarge
from fusee.base.limits import PAGE_RUNS_MAX, QUERY_BYTES_MAX, WIRE_FRAME_BYTES_MAX
from tests.embed.group.test_calls import go, three, waiter
from tests.support.aio import in_loop, spin


async def listed(engine: Engine, query: str, cursor: str | None = None) -> None:
    async for _ in engine.runs(query, cursor=cursor):
        pass


@in_loop
async def test_a_question_without_sense_has_one_error_on_every_replica():
    long = "x" * (QUERY_BYTES_MAX + 1)
    async with three() as (_, (first, _, third)):
        for query, cursor in ((long, None), ("", long)):
            said: list[str] = []
            for commit_log in (first, third):
                with pytest.raises(BadQuery) as refused:
                    await listed(commit_log.engine, query, cursor)
                said.append(str(refused.value))
            assert said[0] == said[1]
        with pytest.raises(PayloadTooLarge):
            await listed(third.engine, "x" * WIRE_FRAME_BYTES_MAX)


@in_loop
async def test_a_call_that_the_primary_does_not_know_ends_no_other():
    """A replica of a later release may ask for more than this one can."""
    async with three() as (_, (first, _, third)):
        run = await third.engine.start(waiter, "a", "hello")
        waiting = asyncio.ensure_future(run.result())
        await spin()

        with pytest.raises(EngineError, match=r"replica-0 of release .* does not understand"):
            await third.engine.runtime.client.call(ListRunsRequest(limit=PAGE_RUNS_MAX + 1))

        assert not first.line.refused
        await run.signal(go, "now")
        assert await waiting == "hello now"


@pytest.mark.parametrize("said", [["later", 1], ["value", msgspec.msgpack.encode([{}, []])]])
@in_loop
async def test_an_answer_that_only_a_later_release_understands_ends_no_other_call(said):
    async with three() as (_, (first, _, third)):
        run = await third.engine.start(waiter, "a", "hello")
        waiting = asyncio.ensure_future(run.result())
        await spin()
        send = first.line.send

        def later(slot: int, data: bytes) -> bool:
            tag, number, _ = msgspec.msgpack.decode(data)
            return send(slot, msgspec.msgpack.encode([tag, number, said]))

        first.line.send = later
        with pytest.raises(EngineError, match="this release does not understand its answer"):
            await run.describe()
        first.line.send = send

        assert not third.line.refused
        await run.signal(go, "now")
        assert await waiting == "hello now"
