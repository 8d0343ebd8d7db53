"""A signal that arrives while the reset of a long journal is planned reaches the new run (BG-7)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Signal
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

word = Signal[str]("word")
STEPS = 200


class Listener:
    """A run of many steps, which then waits for a word."""

    def __init__(self, play: EngineHarness) -> None:
        self._play = play

    def workflows(self, service: Service) -> list:
        async def fetch() -> None:
            service.call()

        @fusee.workflow
        async def listener(ctx: Context) -> str:
            for _ in range(STEPS):
                await ctx.step(fetch)
            return await ctx.wait_for(word)

        self.listener = listener
        return [listener]

    async def drive(self, client: Client) -> None:
        await client.start(self.listener, "one")
        run = client.engine.get(self.listener, "one")
        await client.until(lambda: f"one/1/{STEPS + 1}" in self._play.ledger.facts.scheduled)
        await run.pause()
        await client.signal("one", word, "early", "1")  # The next one need not wait for a decoder.

        reset = asyncio.ensure_future(run.reset(to=STEPS + 1))
        await asyncio.sleep(0)  # The reset reads the journal as it is now.
        await client.signal("one", word, "late", "2")
        await reset

        newest = client.engine.get(self.listener, "one")
        client.expect((await newest.describe()).unread_signals, {"word": 2}, "the unread signals")
        await newest.resume()
        client.expect(await newest.result(), "early", "the word")


def play(play: EngineHarness) -> None:
    play.app(Listener(play))
    play.finish()
