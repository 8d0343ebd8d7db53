"""A parked run wakes when it is due, even in a later process."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

NAMES = ("short", "long")


class Sleepers:
    def workflows(self, service: Service) -> list:
        def note(slept_s: int) -> str:
            return service.call(slept_s=slept_s)

        @fusee.workflow
        async def sleeps(ctx: Context, time_s: int) -> str:
            before = ctx.now()
            await ctx.sleep(time_s)
            slept_s = round((ctx.now() - before).total_seconds())
            await ctx.step(note, slept_s)
            return f"slept {slept_s} s"

        self.sleeps = sleeps
        return [sleeps]

    async def drive(self, client: Client) -> None:
        table = client.engine.runtime.core.table
        if client.life == 1:
            for name, time_s in zip(NAMES, (40, 300), strict=True):
                await client.start(self.sleeps, name, time_s)
            await asyncio.sleep(20)
            client.expect([*map(table.remembered, NAMES)], [None, None], "what memory holds")
            client.die()
        # Nobody asks for them: they have to wake by themselves.
        await asyncio.sleep(400)
        client.expect(table.open_count, 0, "runs that sleep on")
        client.expect(await client.result("short"), "slept 40 s", "the short one")
        client.expect(await client.result("long"), "slept 300 s", "the long one")


def play(play: EngineHarness) -> None:
    play.app(Sleepers())
    play.live()
    play.finish()
