"""A rate of one an hour holds although the process crashes around each start (LM-7)."""

from __future__ import annotations

import asyncio
from itertools import pairwise
from typing import TYPE_CHECKING

import fusee
from fusee import Context, RateLimit
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

HOUR_US = 3_600_000_000


class Notifier:
    def __init__(self, play: EngineHarness) -> None:
        self._play = play
        self.starts_us: list[int] = []

    def workflows(self, service: Service) -> list:
        @fusee.step(limit=RateLimit("sms", 1, per="1h"), read_only=True)
        async def send() -> None:
            self.starts_us.append(self._play.world.scheduler.now_us)
            if self._play.ledger.life in (2, 3):
                assert self._play.world.process is not None
                self._play.world.process.die()
            await asyncio.sleep(0)

        @fusee.workflow
        async def notify(ctx: Context) -> str:
            await ctx.step(send)
            return "done"

        self.notify = notify
        return [notify]

    async def drive(self, client: Client) -> None:
        await client.start(self.notify, "one")
        client.expect(await client.result("one"), "done", "the end")
        gaps = [round((b - a) / HOUR_US, 2) for a, b in pairwise(self.starts_us)]
        client.expect(gaps, [1, 1], "the hours between the starts")


def play(play: EngineHarness) -> None:
    play.app(Notifier(play), is_slow=True)
    play.at(record="RatesUsed").crash("lost")
    play.live()
    play.live()
    play.live()
    play.finish()
