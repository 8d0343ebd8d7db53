"""Workflows whose steps a test controls."""

from __future__ import annotations

import threading

from fusee import Context, workflow


def one_step(held):
    @workflow(name="one_step")
    async def one_step(ctx: Context, name: str) -> int:
        return await ctx.step(held, name)

    return one_step


class BlockedThread:
    """A sync step function that returns the number of its call once the test lets it."""

    __qualname__ = "BlockedThread"

    def __init__(self):
        self.calls = 0
        self.may_return = [threading.Event(), threading.Event()]

    def __call__(self, name: str) -> int:
        number = self.calls = self.calls + 1
        assert self.may_return[number - 1].wait(300)
        return number


@workflow
async def takes_two(ctx: Context) -> list[int]:
    return [await ctx.wait_for("number"), await ctx.wait_for("number")]


@workflow
async def sleeper(ctx: Context, seconds: float) -> str:
    await ctx.sleep(seconds)
    return "awake"
