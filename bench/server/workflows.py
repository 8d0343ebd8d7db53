"""The workflows that the benchmarks of server mode run."""

from __future__ import annotations

import asyncio
import time
from typing import Any

from fusee import Context, Signal, workflow

CPU_STEP_NS = 1_000_000
WAITING_STEP_S = 0.005

go = Signal[bool]("go")


async def stamp() -> int:
    return time.monotonic_ns()


async def compute() -> None:
    """Use 1 ms of CPU time, however often the process is preempted."""
    end_ns = time.thread_time_ns() + CPU_STEP_NS
    while time.thread_time_ns() < end_ns:
        pass


async def wait() -> tuple[int, int]:
    """Wait without using the CPU. Return when the step began and ended."""
    began_ns = time.monotonic_ns()
    await asyncio.sleep(WAITING_STEP_S)
    return began_ns, time.monotonic_ns()


@workflow
async def chain(ctx: Context, steps: int) -> list[int]:
    return [await ctx.step(stamp) for _ in range(steps)]


@workflow
async def computation(ctx: Context, steps: int) -> None:
    for _ in range(steps):
        await ctx.step(compute)


@workflow
async def paced(ctx: Context, until_ns: int) -> list[int]:
    """Run steps until a time. Return how long each one waited after the end of the previous one."""
    waits: list[int] = []
    _, ended_ns = await ctx.step(wait)
    while ended_ns < until_ns:
        previous_ns = ended_ns
        began_ns, ended_ns = await ctx.step(wait)
        waits.append(began_ns - previous_ns)
    return waits


@workflow
async def waiter(ctx: Context) -> int:
    """Return the time of the step that follows a signal."""
    await ctx.wait_for(go)
    return await ctx.step(stamp)


WORKFLOWS: list[Any] = [chain, computation, paced, waiter]
