"""A wake-up from outside the run is detected at once, not only on replay."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from fusee import Context, Query, RunHeld, Workflow, workflow
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

state = Query[None, str]("state")


async def work() -> str:
    return "done"


@workflow
async def hears_of_it_by_an_event(ctx: Context) -> str:
    is_done = asyncio.Event()

    async def sets() -> None:
        if is_broken:
            is_done.set()

    step = ctx.step(sets)
    if is_broken:
        await is_done.wait()
    await step
    return await ctx.step(work)


@workflow
async def gets_it_from_a_thread(ctx: Context) -> str:
    queue: asyncio.Queue[str] = asyncio.Queue()

    def puts() -> None:
        if is_broken:
            queue.put_nowait("progress")

    step = ctx.step(puts)
    if is_broken:
        await queue.get()
    await step
    return await ctx.step(work)


is_broken = True
events: list[asyncio.Event] = []


@workflow
async def hears_from_the_application(ctx: Context) -> None:
    ctx.on_query(state)(lambda: "waits")
    events.append(asyncio.Event())
    await asyncio.gather(events[-1].wait(), ctx.sleep("1h"))


@pytest.mark.parametrize("is_asked", [True, False])
def test_it_is_held_too_if_it_is_asked_something_or_about_to_leave_memory(is_asked: bool) -> None:
    @in_loop
    async def claim() -> None:
        async with opened(hears_from_the_application) as world:
            run = await world.engine.start(hears_from_the_application, "w")
            assert await run.query(state) == "waits"
            events.pop().set()
            if is_asked:
                with pytest.raises(RunHeld, match="woken by something that its journal"):
                    await run.query(state)
            else:
                for _ in range(2):  # Only whoever has had no turn since the first leaves.
                    world.scheduler.parking.begin_pass()
                    world.scheduler.parking.scan(1)
            assert (await run.describe()).held == "nondeterminism"

    claim()


@pytest.mark.stays("which of several events the function sets")
@pytest.mark.parametrize("wrong", [hears_of_it_by_an_event, gets_it_from_a_thread])
def test_a_run_that_a_steps_function_wakes_is_held_until_its_code_is_mended(
    wrong: Workflow[[], Any],
) -> None:
    @in_loop
    async def claim() -> None:
        global is_broken
        is_broken = True
        async with opened(wrong) as world:
            run = await world.engine.start(wrong, "w")
            info = await until(run.describe, lambda info: info.held, every_s=0.001)
            text = str(info.held_text)
            assert info.held == "nondeterminism"
            assert text.startswith("the code was woken by something that its journal does not know")
            assert "test_external_wakeups.py" in text
            log = list(world.log)
        is_broken = False
        async with opened(wrong, log=log) as world:
            assert await world.engine.get(wrong, "w").result() == "done"

    claim()
