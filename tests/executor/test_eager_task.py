"""A coroutine that begins at once and becomes a task only if it waits."""

from __future__ import annotations

import asyncio
from contextvars import copy_context
from typing import Any

from fusee import Context, Engine, workflow
from fusee.executor.eager_task import EagerTask, enter, leave
from tests.support.aio import in_loop, spin

Ends = list[tuple[Any, BaseException | None]]


async def waits(log: list[str]) -> str:
    log.append("begun")
    try:
        await asyncio.sleep(3600)
    except asyncio.CancelledError:
        log.append("cancelled")
        raise
    return "done"


def begin(coroutine, ends: Ends) -> EagerTask:
    """Run a coroutine up to its first wait in a fresh shell, and leave the rest to its task."""
    loop = asyncio.get_running_loop()
    shell = EagerTask(loop)
    context = copy_context()
    host = asyncio.current_task()
    assert host is not None
    leave(loop, host)
    enter(loop, shell.task)
    awaited = context.run(coroutine.send, None)
    leave(loop, shell.task)
    enter(loop, host)
    shell.carry(coroutine, awaited, context, lambda v, e: ends.append((v, e)))
    return shell


@in_loop
async def test_a_shell_cancelled_before_its_task_began_still_ends_what_it_carries() -> None:
    log: list[str] = []
    ends: Ends = []
    shell = begin(waits(log), ends)
    shell.task.cancel()
    await spin()
    assert log == ["begun", "cancelled"]
    assert isinstance(ends[0][1], asyncio.CancelledError)


@in_loop
async def test_a_shell_cancelled_while_it_carries_ends_what_it_carries() -> None:
    log: list[str] = []
    ends: Ends = []
    shell = begin(waits(log), ends)
    await spin()
    shell.task.cancel()
    await spin()
    assert log == ["begun", "cancelled"]
    assert isinstance(ends[0][1], asyncio.CancelledError)


@in_loop
async def test_steps_and_the_application_may_await_one_future() -> None:
    token: asyncio.Future[int] = asyncio.get_running_loop().create_future()
    waiting = asyncio.Semaphore(0)

    async def add(number: int) -> int:
        waiting.release()
        return await token + number

    @workflow
    async def fan_out(ctx: Context) -> list[int]:
        return await asyncio.gather(*(ctx.step(add, number) for number in range(3)))

    async with Engine.open(":memory:", workflows=[fan_out]) as engine:
        run = await engine.start(fan_out, "shared")
        for _ in range(3):
            await waiting.acquire()
        asyncio.get_running_loop().call_soon(token.set_result, 10)
        assert await token == 10
        assert await run.result() == [10, 11, 12]


@in_loop
async def test_a_shell_cancelled_before_its_task_began_cancels_the_awaited_task() -> None:
    log: list[str] = []
    ends: Ends = []
    inner = asyncio.create_task(waits(log))
    await spin()

    async def waits_for_inner() -> None:
        try:
            await inner
        finally:
            log.append("outer ended")

    shell = begin(waits_for_inner(), ends)
    shell.task.cancel("stop")
    await spin()
    assert log == ["begun", "cancelled", "outer ended"]
    assert isinstance(ends[0][1], asyncio.CancelledError)
