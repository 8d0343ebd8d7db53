"""Code that does not unwind on eviction is abandoned, whatever it calls."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest

import fusee
from fusee import Context
from fusee.testing import Simulator

if TYPE_CHECKING:
    from collections.abc import Callable

SPINS_MAX = 5_000
"""Where the loops of these tests end by themselves, to fail rather than to hang."""

CALLS: dict[str, Callable[[Context], Any]] = {
    "now": lambda ctx: ctx.now(),
    "random": lambda ctx: ctx.random(),
    "rng": lambda ctx: ctx.rng.random(),
    "uuid4": lambda ctx: ctx.uuid4(),
    "set_search": lambda ctx: ctx.set_search(fusee.SearchKey[int]("n").set(1)),
    "task": lambda ctx: asyncio.create_task(asyncio.sleep(0), name="named"),
    "gather": lambda ctx: asyncio.gather(asyncio.sleep(0)),
    "operations": lambda ctx: [ctx.sleep(0) for _ in range(20)],
    "timer": lambda ctx: asyncio.get_running_loop().call_later(9, int),
}


def run(flow: fusee.Workflow[[], None]) -> None:
    async def scenario(sim: Simulator) -> None:
        await (await sim.engine.start(flow, "a")).result()

    Simulator([flow], seed=1, strict=False).run(scenario)


@pytest.mark.parametrize("call", CALLS)
def test_a_loop_that_swallows_everything_comes_to_its_await(call: str) -> None:
    spins: list[int] = []

    async def beat(ctx: Context) -> None:
        for spin in range(SPINS_MAX):
            spins.append(spin)
            with suppress(BaseException):
                CALLS[call](ctx)
                await ctx.sleep("1d")

    @fusee.workflow
    async def leaves_it(ctx: Context) -> None:
        task = asyncio.create_task(beat(ctx))
        await asyncio.wait([task], timeout=1)

    run(leaves_it)
    assert 100 < max(spins) < SPINS_MAX - 1


def test_a_finally_that_gathers_until_the_work_is_done_unwinds() -> None:
    spins: list[int] = []

    async def drains(ctx: Context) -> None:
        worker = asyncio.create_task(asyncio.sleep(60))
        try:
            await ctx.sleep("1d")
        finally:
            for spin in range(SPINS_MAX):
                spins.append(spin)
                await asyncio.gather(worker, return_exceptions=True)

    @fusee.workflow
    async def leaves_it(ctx: Context) -> None:
        task = asyncio.create_task(drains(ctx))
        await asyncio.wait([task], timeout=1)
        raise KeyError  # A return would cancel the task first.

    with pytest.raises(fusee.WorkflowFailed):
        run(leaves_it)
    assert 0 < max(spins) < SPINS_MAX - 1
