"""A run that is cancelled before it has begun ends without running code (CT-16)."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

import pytest

from fusee import Context, WorkflowCancelled, WorkflowTimedOut, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import MORNING_US, ManualClock, opened

seen: list[str] = []


@pytest.fixture(autouse=True)
def nothing_seen() -> None:
    seen.clear()


async def note(text: str) -> None:
    seen.append(text)


@workflow
async def renewal(ctx: Context, plan: str = "basic") -> None:
    payment = ctx.step(note, f"charge {plan}")
    try:
        await asyncio.shield(payment)
    except asyncio.CancelledError:
        await payment
        await ctx.step(note, "refund")
        raise


@workflow
async def impatient(ctx: Context, delay: str | None) -> str:
    child = ctx.options(delay=delay).child(renewal, "child")
    child.cancel()
    with suppress(WorkflowCancelled):
        await child.outcome()
        return "completed"
    return "cancelled"


@workflow
async def waits_without_a_call(ctx: Context) -> None:
    try:
        await ctx.condition(lambda: False)
    finally:
        await ctx.step(note, "cleanup")


@pytest.mark.parametrize("options", [{"delay": "30d"}, {"debounce": "1h"}], ids=str)
@in_loop
async def test_a_run_that_is_cancelled_during_its_delay_has_no_effect(
    options: dict[str, Any], caplog: pytest.LogCaptureFixture
) -> None:
    async with opened(renewal) as world:
        run = await world.engine.options(**options).start(renewal, "w")

        await run.cancel("the customer has left")

        with pytest.raises(WorkflowCancelled, match="the customer has left"):
            await run.result()
        assert (seen, caplog.messages) == ([], [])
        await world.engine.run(renewal, "w", "gold")
        assert seen == ["charge gold"], "its ID may be used again, since it had no effects"


@in_loop
async def test_a_paused_run_that_has_not_begun_ends_when_it_is_resumed() -> None:
    async with opened(renewal) as world:
        run = await world.engine.options(delay="30d").start(renewal, "w")
        await run.pause()
        await run.cancel()

        await run.resume()

        with pytest.raises(WorkflowCancelled):
            await run.result()
    assert seen == []


@pytest.mark.since_level(4, "a run has children")
@in_loop
async def test_a_delayed_child_that_is_cancelled_has_no_effect() -> None:
    async with opened(impatient, renewal) as world:
        assert await world.engine.run(impatient, "w", "1d") == "cancelled"
    assert seen == []


@pytest.mark.parametrize("error", [WorkflowCancelled, WorkflowTimedOut])
@in_loop
async def test_a_run_that_ends_while_no_code_can_run_it_has_no_effect(
    error: type[Exception], caplog: pytest.LogCaptureFixture
) -> None:
    async with opened(renewal) as world:
        timeout = "1m" if error is WorkflowTimedOut else None
        await world.engine.options(timeout=timeout).start(renewal, "w")
        log = world.log[:1]
    seen.clear()
    if error is WorkflowCancelled:
        async with opened(waits_without_a_call, log=log) as world:
            await world.engine.get(renewal, "w").cancel()
            log = list(world.log)
    caplog.clear()

    an_hour_later = ManualClock(MORNING_US + 3_600_000_000)
    async with opened(renewal, log=log, clock=an_hour_later) as world:
        with pytest.raises(error):
            await world.engine.get(renewal, "w").result()
        assert (seen, caplog.messages) == ([], [])

        run = world.engine.get(renewal, "w")
        await (await (run.retry() if error is WorkflowTimedOut else run.reset(to=1))).result()

    assert seen == ["charge basic"]


@in_loop
async def test_code_that_has_begun_cleans_up_although_its_journal_has_no_turn() -> None:
    async with opened(waits_without_a_call) as world:
        run = await world.engine.start(waits_without_a_call, "w")
        await run.pause()
        await run.cancel()

        await run.resume()

        with pytest.raises(WorkflowCancelled):
            await run.result()
    assert seen == ["cleanup"]
