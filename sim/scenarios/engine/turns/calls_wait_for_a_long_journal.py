"""Calls reach a run in order while its long journal is read and decoded (BG-4, BG-5, BG-6)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Signal
from fusee.engine.runs.lifecycle import reload

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

word = Signal[str]("word")
WORDS = ["first", "second", "third", "last"]


class Listener:
    """A run with a large journal, which collects words."""

    def workflows(self, service: Service) -> list:
        async def fetch() -> str:
            return service.call() + "x" * 30_000

        @fusee.workflow
        async def listener(ctx: Context) -> list[str]:
            for _ in range(10):
                await ctx.step(fetch)
            return [await ctx.wait_for(word) for _ in WORDS]

        self.listener = listener
        return [listener]

    async def drive(self, client: Client) -> None:
        core = client.engine.runtime.core
        await client.start(self.listener, "one")
        await _until_stored(client)

        first = asyncio.ensure_future(client.signal("one", word, "first", "1"))
        await client.until(lambda: core.background.prefetcher.is_reading)
        run = core.table.latest_open("one")  # As a message from another run would do.
        core.queue(run)
        await client.until(lambda: run.live_program is not None)
        await client.signal("one", word, "second", "2")
        await first

        await _until_stored(client)
        client.expect(len(core.table.index.prefetched), 1, "the journals that are still prefetched")
        turns, run = len(run.groups), core.table.latest_open("one")
        client.expect(len(run.groups), turns, "the turns that a look-up finds")

        reload(core, run)
        await client.until(lambda: run.decoder is not None and run.decoder.is_done)
        await client.signal("one", word, "third", "3")
        await client.signal("one", word, "last", "4")
        client.expect(await client.result("one"), WORDS, "the words")


async def _until_stored(client: Client) -> None:
    while client.engine.runtime.core.table.remembered("one") is not None:
        await asyncio.sleep(0.01)
        await client.engine.count()


def play(play: EngineHarness) -> None:
    play.app(Listener(), park_after_s=0.05)
    play.finish()
