"""A step whose input refers to a result gets exactly that input after a crash (J-11, ST-2)."""

from __future__ import annotations

import asyncio
from hashlib import shake_128
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

STEPS = 4


class Translations:
    """Two chains take turns, so the base of an input is not the previous operation."""

    def workflows(self, service: Service) -> list:
        async def translate(text: str) -> str:
            return shake_128(service.call(text=text).encode()).hexdigest(1500)

        async def chain(ctx: Context, text: str) -> None:
            for _ in range(STEPS):
                text = await ctx.step(translate, text)

        @fusee.workflow
        async def translates(ctx: Context) -> None:
            await asyncio.gather(chain(ctx, "one"), chain(ctx, "two"))

        self.translates = translates
        return [translates]

    async def drive(self, client: Client) -> None:
        await client.start(self.translates, "one")
        await client.result("one")
        client.expect(client.ledger.facts.input_deltas, 2 * (STEPS - 1), "inputs stored as deltas")


def play(play: EngineHarness) -> None:
    play.app(Translations())
    play.at(record="Scheduled", position=5).crash("landed")
    play.live()
    play.finish()
