"""No more functions run than a limit allows, no permit leaks, and a change survives a crash.

The checker of `fusee.testing.world.permit_checker` watches every process (LM-1, LM-2, LM-5).
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Limit, RateLimit

if TYPE_CHECKING:
    from collections.abc import Callable

    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

SLOTS = Limit("slots", 3)
RATE = RateLimit("rate", 10, burst=2)


class Crowd:
    def workflows(self, service: Service) -> list:
        @fusee.step(limit=SLOTS)
        async def slow() -> None:
            await asyncio.sleep(1)

        @fusee.step(limit=SLOTS, timeout=1)
        async def slow_to_stop() -> None:
            try:
                await asyncio.sleep(60)
            except asyncio.CancelledError:
                await asyncio.sleep(5)

        @fusee.step(limit=SLOTS, timeout=0.000_001)
        def late_thread() -> None:
            """A simulated thread needs longer than this timeout."""

        @fusee.step(limit=RATE)
        async def quick() -> None:
            """Ends without waiting."""

        async def attempt(ctx: Context, function: Callable[[], object]) -> None:
            with suppress(TimeoutError):
                await ctx.step(function)

        @fusee.workflow
        async def crowd(ctx: Context) -> str:
            for function in (slow, slow_to_stop, late_thread, quick):
                await asyncio.gather(*(attempt(ctx, function) for _ in range(5)))
            return "done"

        self.crowd = crowd
        return [crowd]

    async def drive(self, client: Client) -> None:
        if client.life == 1:
            await client.engine.limits.set(SLOTS, 2)
        await client.start(self.crowd, "one")
        client.expect(await client.result("one"), "done", "the end")
        sizes = {info.name: info.size for info in await client.engine.limits.list()}
        client.expect(sizes["slots"], 2, "the changed size")


def play(play: EngineHarness) -> None:
    play.app(Crowd())
    play.at(record="Completed", nth=2).crash("landed")
    play.live()
    play.finish()
