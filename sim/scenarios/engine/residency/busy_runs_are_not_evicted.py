"""A run that was chosen for eviction stays in memory if it has become busy."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Signal

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

go = Signal[int]("go")
COUNT = 200
"""More runs than leave memory in one iteration."""


class Crowded:
    def workflows(self, service: Service) -> list:
        async def work(number: int) -> str:
            done = service.call(number=number)
            await asyncio.sleep(50)
            return done

        @fusee.workflow
        async def works(ctx: Context) -> None:
            await ctx.step(work, await ctx.wait_for(go))

        self.works = works
        return [works]

    async def drive(self, client: Client) -> None:
        if client.life == 1:
            for number in range(COUNT):
                await client.start(self.works, f"{number}")
            await asyncio.sleep(2)
            # Who has waited longest leaves first, and the others are at work by then.
            signals = []
            for number in reversed(range(COUNT)):
                # The runs must be weighed while the signals arrive, not 50 ms later (SP-3).
                client.engine.runtime.ticks.make_due()
                sending = client.signal(f"{number}", go, number, f"id {number}")
                signals.append(asyncio.ensure_future(sending))
                await asyncio.sleep(0)
            await asyncio.sleep(30)
            client.die()
        await asyncio.sleep(120)
        client.expect(client.engine.runtime.core.table.open_count, 0, "runs that were not resumed")


def play(play: EngineHarness) -> None:
    play.app(Crowded(), memory_bytes=1)
    play.live()
    play.finish()
