"""An `async for` that is left by `break` does what its generator has in `finally`."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

import fusee
from fusee import Context, WorkflowFailed, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.prefixes import Ledger, crash_at_every_point

ledger = Ledger()
done: list[str] = []


async def work(name: str) -> str:
    ledger.note()
    done.append(name)
    return name


async def numbers(ctx: Context, name: str) -> AsyncIterator[int]:
    lock = await ctx.step(work, f"lock {name}")
    try:
        for number in range(3):
            await ctx.sleep("1s")
            yield number
    finally:
        await ctx.step(work, f"un{lock}")
        await ctx.sleep("1s")
        await ctx.step(work, f"tell {name}")


async def doubled(ctx: Context, name: str) -> AsyncIterator[int]:
    try:
        async for number in numbers(ctx, name):
            yield 2 * number
    finally:
        await ctx.step(work, f"undouble {name}")


@workflow
async def breaks(ctx: Context) -> int:
    async for _ in numbers(ctx, "a"):
        break
    async for number in doubled(ctx, "b"):
        if number:
            return number
    return 0


async def drive(engine: fusee.Engine) -> Any:
    return await (await engine.options(request_id="r").start(breaks, "w")).result()


@in_loop
async def test_generators_that_were_left_are_closed_live_and_after_any_crash() -> None:
    done.clear()

    async with opened(breaks) as world:
        assert await world.finish(world.engine.run(breaks, "w")) == 2

    assert done == [
        "lock a", "lock b", "unlock a", "tell a", "undouble b", "unlock b", "tell b"
    ]  # fmt: skip
    ledger.keys.clear()
    await crash_at_every_point([breaks], drive, ledger)


@workflow
async def leaves_what_would_hurt_later(ctx: Context) -> str:
    lock = asyncio.Lock()

    async def pages() -> AsyncIterator[str]:
        async with lock, asyncio.timeout(30):
            yield await ctx.step(work, "page")
            yield await ctx.step(work, "never")

    async for _ in pages():
        break
    async with lock:
        await ctx.sleep("1m")
    return "nobody was cancelled"


@in_loop
async def test_a_timeout_or_lock_of_a_generator_ends_when_its_loop_is_left() -> None:
    async def drive(engine: fusee.Engine) -> Any:
        start = engine.options(request_id="r").start
        return await (await start(leaves_what_would_hurt_later, "w")).result()

    ledger.keys.clear()
    story = await crash_at_every_point([leaves_what_would_hurt_later], drive, ledger)
    assert story.result == "nobody was cancelled"


@workflow
async def fails(ctx: Context) -> None:
    async for _ in numbers(ctx, "a"):
        raise ValueError("no")


@in_loop
async def test_they_are_closed_also_when_the_run_fails() -> None:
    done.clear()
    async with opened(fails) as world:
        with pytest.raises(WorkflowFailed):
            await world.finish(world.engine.run(fails, "w"))
    assert done == ["lock a", "unlock a", "tell a"]


@workflow
async def leaves_a_reader(ctx: Context) -> None:
    async def reads() -> None:
        async for number in doubled(ctx, "a"):
            await ctx.step(work, f"{number}")
        await ctx.step(work, "read all")

    reader = asyncio.create_task(reads())
    async for _ in numbers(ctx, "b"):
        await asyncio.sleep(0.5)
        break
    assert not reader.done()


@in_loop
async def test_a_task_that_still_iterates_is_cancelled_and_does_not_see_the_end() -> None:
    done.clear()
    async with opened(leaves_a_reader) as world:
        await world.finish(world.engine.run(leaves_a_reader, "w"))
    assert "unlock b" in done
    assert "read all" not in done
    assert "unlock a" in done


@workflow(hold_on=(NameError,))
async def has_a_bug(ctx: Context) -> str:
    async for _ in numbers(ctx, "a"):
        if is_broken:
            raise NameError("bug")
        break
    return "mended"


is_broken = True


@in_loop
async def test_a_run_that_is_held_closes_nothing_until_its_code_is_mended() -> None:
    global is_broken
    done.clear()
    is_broken = True
    async with opened(has_a_bug) as world:
        await world.engine.start(has_a_bug, "w")
        await world.settle()
        world.skip()
        await world.settle()
        assert world.held("w") is not None
        assert done == ["lock a"]
        log = list(world.log)
    is_broken = False
    async with opened(has_a_bug, log=log) as world:
        assert await world.finish(world.engine.get(has_a_bug, "w").result()) == "mended"
    assert done == ["lock a", "unlock a", "tell a"]
