"""A step that needs two limits starts, although others keep each of them busy (LM-6)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Limit
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

LEFT, RIGHT = Limit("left", 1), Limit("right", 1)
ROUNDS = 10


class Rivals:
    def workflows(self, service: Service) -> list:
        async def work(seconds: float) -> None:
            await asyncio.sleep(seconds)

        async def keep_busy(ctx: Context, limit: Limit, seconds: float) -> None:
            for _ in range(ROUNDS):
                await ctx.options(limit=limit).step(work, seconds)

        @fusee.workflow
        async def rivals(ctx: Context) -> str:
            loads = [(LEFT, 1.0), (RIGHT, 1.01)] * 2
            busy = [asyncio.create_task(keep_busy(ctx, *load)) for load in loads]
            await ctx.sleep(1.5)
            await ctx.options(limit=[LEFT, RIGHT]).step(work, 0)
            is_late = any(task.done() for task in busy)
            await asyncio.gather(*busy)
            return "starved" if is_late else "served"

        self.rivals = rivals
        return [rivals]

    async def drive(self, client: Client) -> None:
        await client.start(self.rivals, "one")
        client.expect(await client.result("one"), "served", "the step with both limits")


def play(play: EngineHarness) -> None:
    play.app(Rivals())
    play.finish()
