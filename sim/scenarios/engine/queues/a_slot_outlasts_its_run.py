"""The next run of a queue does not work beside a function of a terminated run (LM-8)."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Payouts:
    def __init__(self) -> None:
        self.running = self.most = 0

    def workflows(self, service: Service) -> list:
        async def pay() -> None:
            self.running += 1
            self.most = max(self.most, self.running)
            for _ in range(3):
                with suppress(asyncio.CancelledError):
                    await asyncio.sleep(1)
            self.running -= 1

        @fusee.workflow(queue=fusee.Queue("serial", concurrency=1))
        async def payout(ctx: Context) -> None:
            await ctx.step(pay)

        self.payout = payout
        return [payout]

    async def drive(self, client: Client) -> None:
        for name in "ab":
            await client.start(self.payout, name)
        await asyncio.sleep(0.5)
        await client.engine.get(self.payout, "a").terminate()
        await client.result("b")
        client.expect(self.most, 1, "the most functions at a time")


def play(play: EngineHarness) -> None:
    play.app(Payouts())
    play.finish()
