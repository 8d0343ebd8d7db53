"""Requests to cancel, terminate, pause and resume in a group: forwarding, failovers and levels."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from tests.embed.group.test_calls import go, three, waiter
from tests.support.aio import in_loop, until


@pytest.mark.parametrize("verb", ["cancel", "terminate"])
@in_loop
async def test_a_retry_succeeds_and_never_reaches_a_later_run(verb):
    async with three() as (group, (first, second, third)):
        run = await first.engine.start(waiter, "a", "one")
        first.line.send = lambda slot, data: True  # Its answers are lost.
        asking = asyncio.ensure_future(getattr(third.engine.get(waiter, "a"), verb)("why"))
        with pytest.raises(fusee.WorkflowError, match="why"):
            await run.result()
        await first.engine.start(waiter, "a", "two")

        group.elect(second)
        await asking

        await third.engine.get(waiter, "a").signal(go, "then")
        assert await third.engine.get(waiter, "a").result() == "two then"


@in_loop
async def test_a_retried_pause_does_not_undo_a_later_resume():
    async with three() as (group, (first, second, third)):
        run = await first.engine.start(waiter, "a", "one")
        first.line.send = lambda slot, data: True
        pausing = asyncio.ensure_future(third.engine.get(waiter, "a").pause())
        await until(run.describe, lambda info: info.paused)
        await run.resume()

        group.elect(second)
        await pausing

        assert not (await third.engine.get(waiter, "a").describe()).paused


@pytest.mark.parametrize("surviving", [0, 1, 1000])
@pytest.mark.parametrize("verb", ["cancel", "terminate", "pause"])
@in_loop
async def test_a_request_that_its_primary_could_not_commit_takes_effect_once(verb, surviving):
    async with three() as (group, (first, second, third)):
        await first.engine.start(waiter, "a", "one")
        await group.settle()
        pace, group.pace = group.pace, lambda: False
        appended = first.engine.runtime.core.log.appended
        run = third.engine.get(waiter, "a")
        asking = asyncio.ensure_future(getattr(run, verb)())
        await until(lambda: first.engine.runtime.core.log.appended > appended)

        group.pace = pace
        group.elect(second, surviving)
        await asking
        group.elect(first)
        await group.settle()

        info = await run.describe()
        assert [event.action for event in info.control_events] == [verb]
        assert info.status == {"cancel": "cancelled", "terminate": "terminated"}.get(
            verb, "running"
        )


@in_loop
async def test_the_next_primary_keeps_the_delay_and_the_deadline():
    async with three() as (group, (_, second, third)):
        run = await third.engine.options(delay="1h", timeout="1h").start(waiter, "a", "one")

        group.elect(second)

        with pytest.raises(fusee.WorkflowTimedOut):
            await group.finish(run.result())
        assert [entry.kind for entry in await run.journal()] == ["wait for signal", "cancellation"]
