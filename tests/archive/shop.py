"""Workflows for the tests of backups, and a replica that starts them without pause.

    python -m tests.archive.shop [--load]

The replica takes its settings from the environment, and runs until its standard input ends. It
prints "acked ID TIME" when a start is acknowledged, and "called KEY" for each call of a step.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
import sys
import time
from contextlib import suppress

from fusee import Context, Engine, EngineError, Query, Signal, current_step, step, workflow
from tests.support.children import print_line

calls: list[str] = []
"""The keys of the steps that this process has called."""
paid = Signal[int]("paid")
amount_due = Query[None, int]("amount_due")


@step
async def charge(amount: int) -> int:
    calls.append(current_step().key)
    if __name__ == "__main__":
        print_line("called", current_step().key)
    return amount


@step
async def hang() -> None:
    calls.append(current_step().key)
    await asyncio.Event().wait()


@step(read_only=True)
async def look() -> None:
    pass


@workflow
async def order(ctx: Context, amount: int, note: str = "") -> int:
    return await ctx.step(charge, amount) + await ctx.step(charge, 1)


@workflow
async def invoice(ctx: Context) -> int:
    await ctx.step(look)
    return await ctx.step(charge, await ctx.wait_for(paid))


@workflow
async def reminder(ctx: Context, delay_s: float) -> int:
    await ctx.sleep(delay_s)
    return await ctx.step(charge, 0)


@workflow
async def stuck(ctx: Context) -> None:
    await ctx.step(hang)


WORKFLOWS = [order, invoice, reminder, stuck]


async def start_orders(engine: Engine) -> None:
    for number in itertools.count():
        name = f"{os.getpid()}-{number}"
        with suppress(EngineError):
            await engine.start(order, name, number)
            print_line("acked", name, time.time_ns() // 1000)
        await asyncio.sleep(0.01)


async def main() -> None:
    async with Engine.open(workflows=WORKFLOWS) as engine:
        load = asyncio.create_task(start_orders(engine)) if "--load" in sys.argv else None
        await asyncio.to_thread(sys.stdin.read)
        if load is not None:
            load.cancel()


if __name__ == "__main__":
    logging.basicConfig()
    asyncio.run(main())
