"""A run that was active at a crash resumes in the next process without a request."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Interrupted:
    def workflows(self, service: Service) -> list:
        async def work(number: int) -> str:
            done = service.call(number=number)
            await asyncio.sleep(50)
            return done

        @fusee.workflow
        async def works(ctx: Context) -> int:
            await ctx.step(work, 1)
            await ctx.step(work, 2)
            return 2

        self.works = works
        return [works]

    async def drive(self, client: Client) -> None:
        if client.life == 1:
            await client.start(self.works, "one")
            await asyncio.sleep(30)
            client.die()
        # The scrubber has a store with a wrong row rebuilt, which would bring the run back too.
        is_kept = client.engine.runtime.core.table.index.applied_op > 0
        client.expect(is_kept, True, "the run store is kept")
        await asyncio.sleep(120)
        client.expect(client.engine.runtime.core.table.open_count, 0, "runs that were not resumed")
        client.expect(await client.result("one"), 2, "the result")


def play(play: EngineHarness) -> None:
    play.app(Interrupted())
    play.live()
    play.finish()
