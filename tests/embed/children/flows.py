"""Parents and children that the tests of this folder share."""

from __future__ import annotations

import asyncio
from typing import Any, Literal

import fusee

go = fusee.Signal[int]("go")
Policy = Literal["terminate", "cancel", "abandon"]


@fusee.workflow
async def double(ctx: fusee.Context, n: int) -> int:
    return 2 * n


@fusee.workflow
async def waiter(ctx: fusee.Context) -> int:
    """Return the value of a signal, or fail if it is negative. Clean up for an hour on a cancel."""
    try:
        value = await ctx.wait_for(go)
    except asyncio.CancelledError:
        await ctx.sleep("1h")
        raise
    if value < 0:
        raise ValueError(f"negative: {value}")
    return value


@fusee.workflow
async def awaiter(ctx: fusee.Context, child_id: str) -> int:
    return await ctx.child(waiter, child_id)


@fusee.workflow
async def spawner(ctx: fusee.Context, policy: Policy, count: int) -> int:
    """Start children without awaiting them, then end as `waiter` does; 0 continues as new."""
    for n in range(count):
        ctx.options(close_policy=policy).child(waiter, f"{ctx.info.id}-{n}")
    value = await ctx.wait_for(go)
    if value < 0:
        raise ValueError("negative")
    return value or ctx.continue_as_new(policy, 0)


FLOWS: list[fusee.Workflow[..., Any]] = [double, waiter, awaiter, spawner]


async def status_of(engine: Any, workflow_id: str) -> str:
    info: fusee.RunInfo = await engine.get("any", workflow_id).describe()
    return info.status.value


@fusee.workflow
async def follow_up(ctx: fusee.Context, number: int, last: int) -> str:
    """Start the abandoned run `t-NUMBER` for the next number, and return why that was refused."""
    if number == last:
        return "end"
    abandoning = ctx.options(close_policy="abandon")
    try:
        await abandoning.child(follow_up, f"t-{number + 1}", number + 1, last).started()
    except fusee.ChildLimitExceeded as error:
        return str(error)
    return ""
