"""The workflows that the benchmarks run. With `pool=None`, a step runs on its run's owner."""

from __future__ import annotations

import asyncio
import time
from typing import Any

from bench.placement.task_trial import task
from fusee import Context, Queue, workflow

POOL = "bench"
QUEUES = {workers: Queue(f"for-{workers}", concurrency=workers) for workers in (4, 16)}

Span = tuple[float, float]
"""When a step began and ended. All processes of a machine share the monotonic clock."""


def wait(seconds: float) -> Span:
    began_s = time.monotonic()
    time.sleep(seconds)
    return began_s, time.monotonic()


def empty() -> None: ...


async def empty_async() -> None: ...


@workflow
async def fan_out(ctx: Context, pool: str | None, steps: int, seconds: float) -> list[Span]:
    placed = ctx.options(pool=pool)
    return await asyncio.gather(*(placed.step(wait, seconds) for _ in range(steps)))


@workflow
async def empty_chain(ctx: Context, pool: str | None, steps: int, is_async: bool) -> None:
    placed = ctx.options(pool=pool)
    for _ in range(steps):
        await placed.step(empty_async if is_async else empty)


@workflow
async def one_task(ctx: Context, pool: str | None, number: int, sent_ns: int) -> None:
    await ctx.options(pool=pool).step(task, number, sent_ns)


WORKFLOWS: list[Any] = [fan_out, empty_chain, one_task]
STEPS: list[Any] = [wait, empty, empty_async, task]
