"""What happens to pending operations when a run continues as a new one."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import msgspec
import pytest

from fusee import Context, Query, Signal, workflow
from fusee.base.errors import PayloadMismatch
from fusee.embed.engine import Engine
from fusee.record.group import decode_records
from fusee.record.kinds import Continues
from fusee.testing import Simulator
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.prefixes import crash_at_every_point

word: Signal[str] = Signal[str]("word")


@in_loop
async def test_the_next_run_has_the_arguments_as_they_were_at_the_call() -> None:
    @workflow
    async def changes(ctx: Context, todo: list[int]) -> list[int]:
        if todo:
            return todo
        todo = [1, 2, 3]
        asyncio.get_running_loop().call_soon(todo.pop)
        return ctx.continue_as_new(todo)

    async with opened(changes) as world:
        assert await world.engine.run(changes, "w", []) == [1, 2, 3]


@in_loop
async def test_arguments_that_do_not_fit_are_refused_at_the_call_and_the_run_goes_on() -> None:
    @workflow
    async def wrong(ctx: Context) -> str:
        try:
            return ctx.continue_as_new(1, 2, 3)
        except PayloadMismatch:
            return await ctx.wait_for(word)

    async with opened(wrong) as world:
        run = await world.engine.start(wrong, "w")
        await run.signal(word, "a")
        assert await run.result() == "a"


@in_loop
async def test_a_continuation_as_another_workflow_names_the_line_to_write() -> None:
    @workflow
    async def drop(ctx: Context, table: str) -> str:
        return f"dropped {table}"

    @workflow
    async def mirror(ctx: Context) -> str:
        with pytest.raises(PayloadMismatch, match=r"another workflow.*await ctx\.child\(drop, "):
            ctx.continue_as_new(drop, "orders")  # fusee: ignore
        return await ctx.child(drop, ctx.info.id + "-next", "orders")

    async with opened(mirror, drop) as world:
        assert await world.engine.run(mirror, "w") == "dropped orders"


@pytest.mark.parametrize(
    ("how", "takes_s", "expected"),
    [
        ("break", 5, ["released"]),
        ("cancel", 5, ["released"]),
        ("timeout", 5, []),
        ("cancel", 3600, []),
    ],
)
def test_the_end_waits_a_while_for_steps_that_the_code_cannot_await(
    how: str, takes_s: int, expected: list[str]
) -> None:
    done: list[str] = []

    async def release() -> None:
        await asyncio.sleep(takes_s)
        done.append("released")

    @workflow
    async def leaves(ctx: Context, is_first: bool) -> str:
        async def pages() -> AsyncIterator[int]:
            try:
                yield 1
            finally:
                await asyncio.gather(ctx.step(release))

        async def lease() -> None:
            try:
                await ctx.sleep("1d")
            finally:
                await ctx.step(release)

        if not is_first:
            return await ctx.wait_for(word)
        if how == "break":
            async for _ in pages():
                break
            await ctx.sleep("1s")
        elif how == "cancel":
            task = asyncio.create_task(lease())
            await ctx.sleep("1s")
            task.cancel()
        else:
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(1):
                    await ctx.step(release)
        return ctx.continue_as_new(False)

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(leaves, "w", True)
        await run.signal(word, "a")
        await sim.advance("2s")
        await sim.crash()
        assert await run.result() == "a"
        assert sorted(set(done)) == expected

    Simulator([leaves], seed=1, strict=False).run(scenario)


NO_LOOKS = ("never", "cancel", "late done")
stop: Signal[None] = Signal[None]("stop")
peek: Query[None, bool] = Query[None, bool]("peek")


@workflow
async def ahead(ctx: Context, look: str) -> list[str]:
    if not look:
        return [await ctx.wait_for(word), await ctx.wait_for(word)]
    early = ctx.wait_for(word)
    ctx.on_query(peek)(early.done)
    await ctx.wait_for(stop)
    if look == "await":
        await early
    elif look == "callback":
        early.add_done_callback(id)
    elif look == "cancel":
        early.cancel()
    elif look in ("done", "result"):
        getattr(early, look)()
    try:
        return ctx.continue_as_new("")
    finally:
        if look.startswith("late "):
            getattr(early, look.removeprefix("late "))()


@pytest.mark.parametrize("look", [*NO_LOOKS, "await", "callback", "done", "result", "late result"])
@in_loop
async def test_a_signal_in_a_wait_moves_on_unless_the_code_has_looked_at_it(
    look: str, caplog: pytest.LogCaptureFixture
) -> None:
    async with opened(ahead, strict=False) as world:
        run = await world.engine.start(ahead, "w", look)
        for text in "abc":
            await run.signal(word, text)
        await world.settle()
        assert await run.query(peek), "which is no look of the code"
        await run.signal(stop)
        assert await run.result() == list("ab" if look in NO_LOOKS else "bc")
    assert ("is taken from its wait after" in caplog.text) == (look == "late result")


@in_loop
async def test_a_signal_that_nobody_has_looked_at_moves_on_through_any_crash() -> None:
    async def scenario(engine: Engine) -> list[str]:
        run = await engine.options(request_id="r").start(ahead, "w", "never")
        for text in "abc":
            await run.signal(word, text, signal_id=text)
        await run.signal(stop, signal_id="stop")
        return await run.result()

    assert (await crash_at_every_point([ahead], scenario)).result == ["a", "b"]


def test_a_record_from_before_unseen_signals_moved_on_is_still_read() -> None:
    old = msgspec.msgpack.encode([[11, 5, 1, 2, b""]])
    assert list(decode_records(old)) == [Continues(5, 1, 2, b"", ())]
