"""Calls that would silently do something other than what their author meant are reported."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import pytest

from fusee import Completion, Context, Limit, Retry, WorkflowFailed, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

if TYPE_CHECKING:
    from collections.abc import Callable


async def echo(value: Any) -> Any:
    return value


async def send_token(completion: Completion[bool]) -> None:
    """Nobody answers."""


@workflow
async def child(ctx: Context, number: int) -> int:
    return number


async def result_of(call: Callable[[Any], Any]) -> Any:
    @workflow
    async def parent(ctx: Context) -> Any:
        return await call(ctx)

    async with opened(parent, child, strict=False) as world:
        return await world.finish(world.engine.run(parent, "p"))


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda ctx: ctx.options(delay="1h").step(echo, 1), "would start at once"),
        (lambda ctx: ctx.options(delay="1h").map(echo, [1]), "would start at once"),
        (
            lambda ctx: ctx.options(delay="1h").await_completion("ok", bool, send_token),
            "would start at once",
        ),
        (lambda ctx: ctx.map([1], echo), "its first argument is of type list"),
        (lambda ctx: ctx.map(echo, "order-1"), "each character"),
        (lambda ctx: ctx.map(child, [1], id="c"), "id= takes a function"),
        (lambda ctx: ctx.step(child, 1), r"await ctx.child\(child, id"),
        (lambda ctx: ctx.condition(lambda: asyncio.Event().wait()), "returned a coroutine"),
        (lambda ctx: ctx.condition(asyncio.Event().wait), "got an async def"),
    ],
)
@in_loop
async def test_a_mistaken_call_is_refused(call: Callable[[Any], Any], message: str) -> None:
    with pytest.raises(WorkflowFailed, match=f"TypeError: .*{message}"):
        await result_of(call)


@pytest.mark.parametrize("option", [{"retry": Retry(3)}, {"limit": Limit("bank", 1)}])
@in_loop
async def test_a_step_option_on_children_gives_one_warning(
    option: dict[str, Any], caplog: pytest.LogCaptureFixture
) -> None:
    async def call(ctx: Context) -> list[int]:
        shared = ctx.options(**option)
        return [await shared.child(child, "c", 1), *await shared.map(child, [2, 3])]

    assert await result_of(call) == [1, 2, 3]
    assert caplog.text.count(f"{next(iter(option))}= applies only to steps") == 1


@pytest.mark.parametrize("option", [{"queue": "mail"}, {"debounce": "1s"}])
@in_loop
async def test_a_child_option_on_steps_gives_one_warning(option, caplog):
    async def call(ctx):
        first = await ctx.options(**option).options(name="first").step(echo, 1)
        return [first, *await ctx.options(**option).map(echo, [2, 3]), await ctx.step(echo, 4)]

    assert await result_of(call) == [1, 2, 3, 4]
    assert caplog.text.count(f"{next(iter(option))}= applies only to children") == 1


@in_loop
async def test_only_a_forgotten_completion_gives_a_warning(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def call(ctx: Context) -> None:
        ctx.await_completion("forgotten", bool, send_token)
        kept = ctx.await_completion("kept", bool, send_token, timeout="1m")
        await ctx.sleep("1s")
        with pytest.raises(TimeoutError):
            await kept

    await result_of(call)
    (warning,) = [line for line in caplog.messages if "was not awaited" in line]
    assert "'forgotten'" in warning
    assert "write `await ctx.await_completion(...)`" in warning
