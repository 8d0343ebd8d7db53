"""A deleted run is gone at once and for good, and the next run of its ID starts fresh."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

import fusee
from fusee import Context, RunNotFound

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

STORED_S = 1.0
"""By then the run store has what was committed before."""


class Cleaner:
    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def short(ctx: Context, what: str) -> str:
            return what

        self.short = short
        return [short]

    async def drive(self, client: Client) -> None:
        if client.life == 1:
            await client.engine.run(self.short, "one", "first")
            await asyncio.sleep(STORED_S)
            await client.engine.delete("one", 1)
            await self._find_nothing(client)
            again = await client.engine.start(self.short, "one", "second")
            client.expect((again.ordinal, again.input_differs), (2, False), "the next run")
            await again.result()
            await client.engine.delete("one")
            client.die()
        await self._find_nothing(client)
        third = await client.engine.start(self.short, "one", "third")
        client.expect(third.ordinal, 3, "the ordinal of the run after a crash")
        client.expect(await third.result(), "third", "its result")

    async def _find_nothing(self, client: Client) -> None:
        for ordinal in (1, 2, None):
            run = client.engine.get("any", "one")
            run.ordinal = ordinal
            with suppress(RunNotFound):
                client.blame(f"a deleted run is back: {await run.describe()}")


def play(play: EngineHarness) -> None:
    play.app(Cleaner(), is_slow=True)
    play.live()
    play.finish()
