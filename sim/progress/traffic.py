"""Continuous calls, and the checker of the rule that each succeeds in time (PG-1)."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, step, workflow
from fusee.base.errors import FuseeError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.embed.engine import Engine
    from fusee.testing.world.world import World

LIMIT_S: Final = 20.0
EVERY_S: Final = 0.2
POOL: Final = "packing"
FLOOD_RUNS: Final = 1_000


@step
async def pack(number: int) -> int:
    """Return the number."""
    return number


@workflow
async def parcel(ctx: Context, steps: int) -> int:
    """Call a chain of steps, each of which needs a batch of its own."""
    for number in range(steps):
        await ctx.step(pack, number)
    return steps


@workflow
async def chore(ctx: Context, steps: int) -> int:
    """The workflow of the fleet that has a fault."""
    return await parcel.fn(ctx, steps)


@workflow
async def errand(ctx: Context) -> int:
    """Wait for a child in that fleet, perhaps for ever."""
    return await ctx.child(chore, f"{ctx.info.id}-chore", 1)


@workflow
async def shipment(ctx: Context, has_pool: bool, has_fleets: bool) -> int:
    """Call a step in the pool. Leave a child waiting for the other fleet, and await another."""
    if has_pool:
        await ctx.options(pool=POOL).step(pack, 0)
    if has_fleets:
        ctx.options(close_policy="abandon").child(errand, f"{ctx.info.id}-errand")
        await ctx.child(parcel, f"{ctx.info.id}-parcel", 1)
    return 1


async def flood(engine: Engine) -> None:
    """Run many chores at once. Their results do not matter."""

    async def run(number: int) -> None:
        with suppress(FuseeError):
            await engine.run(chore, f"flood-{number}", 3)

    await asyncio.gather(*map(run, range(FLOOD_RUNS)))


class Traffic:
    """Runs a workflow at each caller in turn, without waiting for the earlier runs."""

    def __init__(self, world: World, blame: Callable[[str], None]) -> None:
        self.callers: Sequence[Any] = ()
        self.start: tuple[Any, ...] = parcel, 1
        """The workflow of each call, and its arguments."""
        self._world = world
        self._blame = blame
        self._numbers = count()
        self._open: dict[str, tuple[int, asyncio.Task[None]]] = {}
        """When each unanswered call was made, the oldest first."""

    async def flow(self, time_s: float, limit_s: float = LIMIT_S) -> None:
        """Make calls for `time_s`, and go on until those are answered or one is overdue."""
        until_us = self._world.now_us + time_s * 1e6
        while True:
            number, now_us = next(self._numbers), self._world.now_us
            machine = self.callers[number % len(self.callers)]
            name = f"parcel-{number}-at-{machine.slot}"
            self._open[name] = now_us, asyncio.ensure_future(self._call(machine, name))
            oldest, (since_us, _) = next(iter(self._open.items()))
            if now_us - since_us > limit_s * 1e6:
                self._blame(f"{oldest} has no result after {limit_s:g} s (PG-1)")
                return
            if since_us >= until_us:
                return
            await self._world.sleep(EVERY_S)

    async def _call(self, machine: World, name: str) -> None:
        called, *args = self.start
        try:
            await machine.call(lambda one: one.options(request_id=name).run(called, name, *args))
        except FuseeError as error:
            self._blame(f"{name} fails with {error!r} (PG-1)")
        del self._open[name]
