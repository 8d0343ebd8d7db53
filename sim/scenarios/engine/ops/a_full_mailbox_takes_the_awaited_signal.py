"""A run whose mailbox is full of other signals still gets the one that it waits for (SG-6)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context
from fusee.base.limits import UNREAD_SIGNALS_MAX
from fusee.engine.commands.signal import signal

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import LARGE, EngineHarness


class Order:
    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def order(ctx: Context) -> int:
            return await ctx.wait_for("paid")

        self.order = order
        return [order]

    async def drive(self, client: Client) -> None:
        await client.start(self.order, "a")
        for number in range(UNREAD_SIGNALS_MAX):
            signal(client.engine.runtime.core, "a", None, "progress", str(number), b"1")
            if number % 500 == 0:
                await asyncio.sleep(0.01)
        try:
            await client.engine.get(self.order, "a").signal("paid", 7)
        except fusee.Backlogged:
            client.ledger.blame("the signal for which the run waits is refused")
        else:
            client.expect(await client.result("a"), 7, "the result")


def play(play: EngineHarness) -> None:
    play.app(Order(), sizes=LARGE)
    play.finish()
