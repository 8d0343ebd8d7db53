"""A new calendar fires no earlier time, and the time that waits for its jitter is kept (SC-11)."""

from __future__ import annotations

import asyncio
from datetime import timedelta
from typing import TYPE_CHECKING

import fusee
from fusee import At, Context, Every
from fusee.base.durations import instant
from fusee.testing.world.scheduler import START_US
from sim.checkers.schedules import wrong_starts

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

FIRST = instant(START_US).replace(microsecond=0) + timedelta(minutes=1)


class Edit:
    """A single time waits for its jitter when the calendar becomes one of minutes."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def job(ctx: Context) -> None:
            pass

        self.job = job
        return [job]

    async def drive(self, client: Client) -> None:
        schedules = client.engine.schedules.options(overlap="buffer_all", jitter="365d")
        await schedules.put("s", At(FIRST), self.job)
        await asyncio.sleep(600)
        client.expect((await schedules.describe("s")).started, 0, "the starts before the edit")
        await schedules.put("s", Every("1m"), self.job)
        await asyncio.sleep(180)
        for text in wrong_starts(client.ledger.facts, ()):
            client.blame(text)
        first = (await schedules.describe("s")).recent_ids[0]
        client.expect(first, f"s@{FIRST:%Y-%m-%dT%H:%M:%SZ}", "the first run")
        await schedules.delete("s")


def play(play: EngineHarness) -> None:
    play.app(Edit())
    play.finish()
