"""`current_context()` and `ctx.is_replaying`: what a library can learn about its caller."""

from __future__ import annotations

import asyncio
import logging

import pytest

import fusee
from fusee import Context, Engine, Query, Signal, Update, current_context, workflow
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

go = Signal[None]("go")
ask = Query[None, bool]("ask")
tell = Update[None, bool]("tell")


def is_outside() -> bool:
    return current_context() is None


async def is_outside_everywhere() -> list[bool]:
    async def in_task() -> bool:
        return is_outside()

    return [is_outside(), await asyncio.create_task(in_task()), await asyncio.to_thread(is_outside)]


@fusee.step(process=True)
def is_outside_in_process() -> bool:
    return is_outside()


@in_loop
async def test_workflow_code_gets_its_context_in_tasks_and_handlers():
    @workflow
    async def flow(ctx: Context) -> list[bool]:
        async def is_own(_: None = None) -> bool:
            return current_context() is ctx

        ctx.on_query(ask)(lambda: current_context() is ctx)
        ctx.on_update(tell)(is_own)
        await ctx.wait_for(go)
        return [await is_own(), await asyncio.create_task(is_own())]

    async with opened(flow) as world:
        run = await world.engine.start(flow, "f")
        answers = [await run.query(ask), await run.update(tell, None), is_outside()]
        await run.signal(go)

        assert [*answers, *await run.result()] == [True] * 5


@pytest.mark.parametrize("read_only", [False, True])
@in_loop
async def test_a_step_and_its_tasks_and_threads_get_none(read_only):
    @workflow
    async def flow(ctx: Context) -> list[bool]:
        ctx = ctx.options(read_only=read_only)
        return [*await ctx.step(is_outside_everywhere), await ctx.step(is_outside)]

    async with opened(flow) as world:
        assert await world.engine.run(flow, "f") == [True] * 4


@pytest.mark.real
@in_loop
async def test_a_step_process_gets_none():
    @workflow
    async def flow(ctx: Context) -> bool:
        return await ctx.step(is_outside_in_process)

    async with Engine.open(":memory:", workflows=[flow]) as engine:
        assert await engine.run(flow, "f")


@in_loop
async def test_a_log_handler_that_the_engine_calls_between_turns_gets_none():
    seen = []

    class Handler(logging.Handler):
        def emit(self, record):
            seen.append(current_context())

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.sleep(1)
        ctx.log.warning("awake")
        await ctx.sleep(1)

    logger, handler = logging.getLogger("fusee.workflow"), Handler()
    logger.addHandler(handler)
    try:
        async with opened(flow) as world:
            await world.finish(world.engine.run(flow, "f"))
    finally:
        logger.removeHandler(handler)

    assert seen == [None]


@pytest.mark.stays("which turns are replayed")
@in_loop
async def test_is_replaying_is_true_through_the_last_recorded_turn_and_while_unwinding():
    seen = []

    @workflow
    async def flow(ctx: Context) -> None:
        try:
            seen.append(("first", ctx.is_replaying))
            await ctx.step(is_outside)
            wait = ctx.wait_for(go)
            seen.append(("after the last call", ctx.is_replaying))
            await wait
        finally:
            seen.append(("finally", current_context().is_replaying))

    async with opened(flow) as world:
        await world.engine.start(flow, "f")
        await until(lambda: len(seen) >= 2, every_s=0.001)
        await world.settle()
    live, seen[:] = seen[:], []
    async with opened(flow, log=world.log) as again:
        await again.engine.get(flow, "f").signal(go)
        await again.engine.get(flow, "f").result()

    assert live == [("first", False), ("after the last call", False), ("finally", True)]
    assert seen == [("first", True), ("after the last call", True), ("finally", False)]
