"""A close seals the last results even if the application blocks its loop meanwhile (DR-1)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness
from sim.scenarios.engine.a_closed_log_misses_its_last_batch import expect_sealed

APART_S = 0.0001
"""Well within a write: the second result waits for that of the first."""


class Blocking:
    def workflows(self, service: Service) -> list:
        async def work(number: int) -> None:
            service.call(number=number)
            if self.client.life == 1:
                self.client.close()
                await asyncio.sleep(number * APART_S)
                if number == 2:
                    asyncio.get_running_loop().call_later(APART_S, self.client.block, 5)

        @fusee.workflow
        async def both(ctx: Context) -> None:
            await asyncio.gather(ctx.step(work, 1), ctx.step(work, 2))

        self.both = both
        return [both]

    async def drive(self, client: Client) -> None:
        self.client = client
        await client.start(self.both, "one")
        await client.result("one")


def play(play: EngineHarness) -> None:
    play.app(Blocking(), is_slow=True)
    play.live()
    expect_sealed(play)
