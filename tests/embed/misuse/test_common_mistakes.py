"""Common beginner mistakes get errors that say what to write instead."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

import pytest

from fusee import Context, Engine, UnknownWorkflow, WorkflowFailed, current_step, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

Body = Callable[[Context], Coroutine[Any, Any, Any]]


async def price(cost: int) -> int:
    return cost


async def charge() -> str:
    return current_step().key


async def looks_on(ctx: Context, cost: int) -> int:
    return cost


async def looks_on_untyped(ctx, cost):  # type: ignore[no-untyped-def]
    return cost


@workflow
async def other(ctx: Context) -> None: ...


async def forgets_await(ctx: Context) -> Any:
    return await ctx.step(price, ctx.step(price, 1))  # type: ignore[arg-type]


async def calls_the_function(ctx: Context) -> Any:
    return await charge()


async def passes_ctx(ctx: Context) -> Any:
    return await ctx.step(looks_on, ctx, 1)


async def passes_ctx_untyped(ctx: Context) -> Any:
    return await ctx.step(looks_on_untyped, ctx, 1)


async def takes_a_workflow_for_a_step(ctx: Context) -> Any:
    return await ctx.step(other, ctx)


@pytest.mark.parametrize(
    ("body", "advice"),
    [
        (forgets_await, "expected int, got a future; await it"),
        (calls_the_function, r"call it by ctx\.step\(function, \.\.\.\)"),
        (passes_ctx, "which no step can use; hand over values"),
        (passes_ctx_untyped, "which no step can use; hand over values"),
        (takes_a_workflow_for_a_step, r"`await other\(ctx, \.\.\.\)` makes it a part of this run"),
    ],
)
def test_the_error_says_what_to_write(body: Body, advice: str) -> None:
    @workflow
    async def run(ctx: Context) -> Any:
        return await body(ctx)

    @in_loop
    async def scenario() -> None:
        async with opened(run) as world:
            with pytest.raises(WorkflowFailed, match=advice):
                await world.engine.run(run, "w")

    scenario()


def test_a_workflow_alone_is_no_list_of_them() -> None:
    with pytest.raises(TypeError, match="pass a list of workflows"):
        Engine.open(":memory:", workflows=other)  # type: ignore[arg-type]


def defined(answer: int) -> Any:
    """Run a cell of a notebook."""
    cell = f"@workflow\nasync def quote(ctx: Context) -> int: return {answer}"
    names: dict[str, Any] = {"workflow": workflow, "Context": Context, "__name__": "__main__"}
    exec(cell, names)
    return names["quote"]


@in_loop
async def test_a_workflow_that_was_defined_anew_does_not_run_its_old_code() -> None:
    async with opened(defined(1)) as world:
        assert await world.engine.run(defined(1), "the same text") == 1
        with pytest.raises(UnknownWorkflow, match="open it with the new definition"):
            await world.engine.start(defined(2), "another text")
