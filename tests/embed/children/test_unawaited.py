"""A parent that returns is held rather than terminate a child that it has forgotten (CH-12)."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

import pytest

from fusee import Context, Engine, WorkflowFailed, workflow
from tests.support.aio import in_loop
from tests.support.waiting import until

pytestmark = pytest.mark.since_level(9, "a parent is held for a child that it has not awaited")


async def nothing() -> None: ...


@workflow
async def receipt(ctx: Context) -> str:
    return await ctx.wait_for("send")


@workflow
async def checkout(ctx: Context, options: dict[str, Any], plan: list[str]) -> str:
    child: Any = None
    for index, what in enumerate(plan):
        if what == "start":
            child = ctx.options(**options).child(receipt, "receipt")
        elif what == "get":
            child = ctx.get_child(receipt, "receipt")
        elif what == "step":
            await ctx.step(nothing)
        elif what == "cancel":
            child.cancel()
        elif what == "give up":
            with suppress(TimeoutError):
                await asyncio.wait_for(child, 0.001)
        elif what == "continue":
            return ctx.continue_as_new({}, plan[index + 1 :])
        else:
            raise ValueError(what)
    return "paid"


def opened() -> Engine:
    return Engine.open(
        ":memory:", workflows=[checkout, receipt], diagnostics={"unawaited-child": "error"}
    )


@pytest.mark.parametrize(
    "plan", [["start"], ["start", "step"], ["start", "continue", "continue", "step"]], ids=str
)
@in_loop
async def test_the_parent_is_held_and_a_retry_ends_it_once_the_child_has_finished(
    plan: list[str],
) -> None:
    async with opened() as engine:
        await engine.start(checkout, "order", {}, plan)
        parent, child = engine.get(checkout, "order"), engine.get(receipt, "receipt")

        info = await until(parent.describe, lambda info: info.held)
        await child.signal("send", "sent")

        assert info.held == "diagnostic:unawaited-child"
        assert await child.result() == "sent"
        await until(parent.describe, lambda info: not info.open_children)
        assert await (await parent.retry()).result() == "paid"


@pytest.mark.parametrize(
    ("options", "plan"),
    [
        ({"close_policy": "terminate"}, ["start"]),
        ({"close_policy": "cancel"}, ["start"]),
        ({"close_policy": "abandon"}, ["start"]),
        ({"close_policy": "terminate"}, ["start", "continue", "step"]),
        ({}, ["start", "step", "cancel"]),
        ({"on_cancel": "try"}, ["start", "step", "cancel"]),
        ({"on_cancel": "abandon"}, ["start", "give up"]),
        ({"on_cancel": "abandon"}, ["start", "give up", "continue"]),
        ({}, ["start", "continue", "get", "cancel"]),
    ],
    ids=str,
)
@in_loop
async def test_a_parent_that_has_named_a_policy_or_cancelled_its_child_returns(
    options: dict[str, Any], plan: list[str], caplog: pytest.LogCaptureFixture
) -> None:
    async with opened() as engine:
        assert await engine.run(checkout, "order", options, plan) == "paid"

    assert "unawaited-child" not in caplog.text


@in_loop
async def test_a_parent_that_fails_or_has_only_joined_a_run_is_not_held() -> None:
    async with opened() as engine:
        with pytest.raises(WorkflowFailed):
            await engine.run(checkout, "failing", {}, ["start", "step", "fail"])
        await until(engine.get(receipt, "receipt").describe, lambda info: info.status != "running")
        await engine.start(receipt, "receipt")

        joins = {"on_conflict": "use_existing"}
        assert await engine.run(checkout, "joining", joins, ["start", "step"]) == "paid"
