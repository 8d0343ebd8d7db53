"""A parked run that keeps its code wakes when it is due, in this process or a later one (PK-11)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Sleeper:
    """Its journal is long enough for the cache."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def sleeps(ctx: Context) -> int:
            self.loads += 1
            before = ctx.now()
            for time_s in [*[0.5] * 20, 40, 300]:
                await ctx.sleep(time_s)
            return round((ctx.now() - before).total_seconds())

        self.sleeps, self.loads = sleeps, 0
        return [sleeps]

    async def drive(self, client: Client) -> None:
        if client.life == 1:
            await client.start(self.sleeps, "one")
        await asyncio.sleep(100)
        client.expect(self.loads, 1, "how often the code was loaded before its last timer")
        if client.life == 1:
            client.die()
        await asyncio.sleep(300)
        client.expect(client.engine.runtime.core.table.open_count, 0, "runs that sleep on")
        client.expect(await client.result("one"), 350, "the seconds slept")


def play(play: EngineHarness) -> None:
    play.app(Sleeper(), caches_code=True)
    play.live()
    play.finish()
