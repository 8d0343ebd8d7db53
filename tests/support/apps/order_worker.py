"""A worker or client of a small application. It uses only the API of the previous release.

    python -m tests.support.apps.order_worker DIR URL worker|client

Its name is that of DIR, and each call of `extend` is noted in `DIR/../calls`. Commands come on
stdin, and it prints `done COMMAND PREFIX` after each:

    begin PREFIX    use each kind of call on runs that are spread over the shards; leave them open
    finish PREFIX   finish those runs, and check their results

A wrong result ends the process with a traceback. It closes its engine and ends when stdin does.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from datetime import UTC, datetime
from pathlib import Path

import fusee
from fusee import At, Context, Engine, Limit, RateLimit, Signal, Update, WorkerConfig
from tests.support.apps.order_replica import STEPS, order
from tests.support.children import print_line

RUNS = 6
FIRED_AT = datetime(2026, 1, 1, tzinfo=UTC)
add, go = Update[int, int]("add"), Signal[str]("go")


@fusee.step(limit=[Limit("tills", 2), RateLimit("refunds", 1000, per="1h", burst=1000)])
async def refund(amount: int) -> str:
    return f"refunded {amount}"


@fusee.workflow
async def basket(ctx: Context, name: str) -> list[str]:
    amount = 0

    @ctx.on_update(add)
    async def add_amount(more: int) -> int:
        nonlocal amount
        amount += more
        return amount

    seen = [await ctx.child(order, f"{name}-before", "before")]
    try:
        seen.append(await ctx.wait_for(go))
    except asyncio.CancelledError:
        seen.append(await ctx.step(refund, amount))
    return [*seen, await ctx.child(order, f"{name}-after", "after")]


async def begin(engine: Engine, prefix: str) -> None:
    async def begin_one(name: str) -> None:
        run = await engine.start(basket, name, name)
        assert await run.update(add, 2) == 2
        assert (await run.describe()).status == "running"
        times = At([FIRED_AT, FIRED_AT.replace(year=2999)])
        await engine.schedules.put(name, times, order, "scheduled")

    await asyncio.gather(*(begin_one(f"{prefix}-{number}") for number in range(RUNS)))


async def finish(engine: Engine, prefix: str) -> None:
    async def finish_one(number: int) -> None:
        run = engine.get(basket, f"{prefix}-{number}")
        assert await run.update(add, 3) == 5
        await (run.cancel() if number % 2 else run.signal(go, "paid"))
        done, ended = "+" * STEPS, "refunded 5" if number % 2 else "paid"
        assert await run.result() == [f"before{done}", ended, f"after{done}"]
        assert await engine.schedules.backfill(run.id, FIRED_AT, FIRED_AT) == 1
        assert [time.year for time in await engine.schedules.next(run.id)] == [2999]

    await asyncio.gather(*map(finish_one, range(RUNS)))
    rows = [row async for row in engine.runs(f"id = '{prefix}-0'")]
    assert {row.status for row in rows} == {"completed"}


async def main(directory: str, url: str, kind: str, more=(), commands=(begin, finish)) -> None:
    by_name = {command.__name__: command for command in commands}
    workflows = [order, basket, *more] if kind == "worker" else []
    worker = WorkerConfig(name=Path(directory).name)
    async with Engine.open(url, workflows=workflows, worker=worker, wait="ready") as engine:
        while line := await asyncio.to_thread(sys.stdin.readline):
            command, prefix = line.split()
            await by_name[command](engine, prefix)
            print_line("done", command, prefix)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main(*sys.argv[1:]))
