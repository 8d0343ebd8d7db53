"""A changed page size holds a run, and so does an input that varies (J-28, J-29)."""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from typing import TYPE_CHECKING

import fusee
from fusee import Context
from sim.checkers.mistakes import expect_hold
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

ITEMS = "abcdefgh"


class Export:
    """Sends its items in pages. The last build only has another host, which is harmless."""

    def __init__(self) -> None:
        self.mistake, self.host = "", "old"
        self.sent: dict[str, str] = {}
        self._numbers = count()

    def workflows(self, service: Service) -> list:
        async def announce(batch: str) -> str:
            return service.call(batch=batch, read_only=True)

        async def send(host: str, page: int, size: int) -> None:
            service.call(host=host, page=page, size=size)
            self.sent[fusee.current_step().key] = ITEMS[page * size : (page + 1) * size]

        @fusee.workflow
        async def export(ctx: Context) -> str:
            size = 4 if self.mistake == "changed-loop" else 2
            varies = self.mistake == "changed-input"
            await ctx.step(announce, f"batch {next(self._numbers)}" if varies else "batch")
            for page in range(len(ITEMS) // size):
                await ctx.step(send, self.host, page, size)
                await ctx.sleep("1s")
            return "done"

        self.export = export
        return [export]

    async def drive(self, client: Client) -> None:
        await client.start(self.export, "one")
        if self.mistake:
            await expect_hold(client, "one", self.mistake)
        else:
            client.expect(await client.result("one"), "done", "the result")
            client.expect("".join(self.sent.values()), ITEMS, "the items that were sent")


def play(play: EngineHarness) -> None:
    play.app(export := Export())
    play.world.settings = replace(play.world.settings, is_strict=True)
    play.at(record="Scheduled", position=3).crash("landed")
    play.live()
    for export.mistake in ("changed-input", "changed-loop"):
        play.live()
    export.mistake, export.host = "", "new"
    play.finish()
