"""Workflows whose path depends on the version of asyncio, or on the rules of the run's loop.

`fixtures/asyncio-*.json` holds their journals as the first release wrote them. To record one more,
run this file in a checkout of that release:

    PYTHONPATH=. python .../tests/compat/asyncio_corners.py > asyncio-3.13.json
"""

from __future__ import annotations

import asyncio
import json
import math
from collections.abc import AsyncIterator

from fusee import Context, workflow
from tests.support.memory_worlds import opened


async def echo(text: str) -> str:
    return text


async def fail_soon() -> None:
    await asyncio.sleep(1)
    raise ValueError


async def clean_up_slowly() -> None:
    try:
        await asyncio.sleep(3600)
    finally:
        await asyncio.sleep(60)


@workflow
async def timeout_meets_error(ctx: Context) -> str:
    try:
        async with asyncio.timeout(30):
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(fail_soon())
                    group.create_task(clean_up_slowly())
            except* ValueError:
                await asyncio.sleep(1)
            return await ctx.step("refund", echo, "refunded")
    except TimeoutError:
        return await ctx.step("escalate", echo, "escalated")


@workflow
async def completes_later(ctx: Context) -> list[str]:
    order: list[str] = []

    async def call(name: str) -> None:
        order.append(name)
        await ctx.step(name, echo, name)

    items = asyncio.as_completed([call("item")])
    await asyncio.sleep(1)
    await call("main")
    for item in items:
        await item
    return order


@workflow
async def takes_first_page(ctx: Context) -> list[str]:
    order: list[str] = []

    async def pages() -> AsyncIterator[int]:
        try:
            yield 1
        finally:
            order.append("closed")
            await ctx.step("close", echo, "")

    await anext(pages())
    await asyncio.sleep(1)
    await ctx.step("go on", echo, "")
    return [*order, "went on"]


@workflow
async def sleeps_for_ever(ctx: Context) -> str:
    try:
        await asyncio.wait_for(asyncio.sleep(math.inf), 1)
    except (TimeoutError, ValueError) as error:
        return await ctx.step(type(error).__name__, echo, type(error).__name__)
    return "woke"


WORKFLOWS = [timeout_meets_error, completes_later, takes_first_page, sleeps_for_ever]


async def record() -> dict[str, object]:
    """Run each workflow; return its result, and its log with the groups of each ticket in hex."""
    recorded: dict[str, object] = {}
    for code in WORKFLOWS:
        async with opened(code) as world:
            result = await world.finish(world.engine.run(code, "run"))
        log = [[group.hex() for group in ticket] for ticket in world.log]
        recorded[code.name] = {"result": result, "log": log}
    return recorded


if __name__ == "__main__":
    print(json.dumps(asyncio.run(record()), indent=1))
