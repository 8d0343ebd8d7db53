"""Continuous calls, and the checker of the rule that each succeeds in time (PG-1)."""

from __future__ import annotations

import asyncio
from itertools import count
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, step, workflow
from fusee.base.errors import FuseeError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.testing.world.world import World

LIMIT_S: Final = 20.0
EVERY_S: Final = 0.2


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


class Traffic:
    """Runs a workflow at each caller in turn, without waiting for the earlier runs."""

    def __init__(self, world: World, blame: Callable[[str], None]) -> None:
        self.callers: Sequence[Any] = ()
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

    async def _call(self, machine: Any, name: str) -> None:
        try:
            await machine.call(lambda engine: engine.options(request_id=name).run(parcel, name, 1))
        except FuseeError as error:
            self._blame(f"{name} fails with {error!r} (PG-1)")
        del self._open[name]
