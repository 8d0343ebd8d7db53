"""Backfills leave live times alone, and a run that is reset counts as open (SC-12, SC-13).

The schedule also has headers, and repeats one time (SC-15, SC-16).
"""

from __future__ import annotations

import asyncio
from datetime import timedelta
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Every
from fusee.testing.world.scheduler import START_US
from sim.checkers.schedules import wrong_starts

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

MINUTE = timedelta(minutes=1)


class Lanes:
    """Runs take 40 s of each minute, beside a backfill. One is reset just before the next time."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def job(ctx: Context) -> str:
            await ctx.sleep(40)
            return ctx.info.id

        self.job = job
        return [job]

    async def drive(self, client: Client) -> None:
        engine = client.engine
        schedules = engine.schedules.options(overlap="cancel_other", headers={"tenant": "acme"})
        await schedules.put("s", Every("1m"), self.job)
        (first,) = await schedules.next("s", 1)
        await schedules.backfill("s", first - 9 * MINUTE, first - 5 * MINUTE)
        await asyncio.sleep(first.timestamp() - START_US / 1e6 + 5 * 60 + 50)
        info = await schedules.describe("s")
        client.expect(info.running, 0, "the open runs before the reset")
        await engine.get(self.job, info.recent_ids[-1]).reset(to=1)
        await asyncio.sleep(120)
        await schedules.backfill("s", first, first, repeat=True)
        await asyncio.sleep(60)
        await schedules.delete("s")
        await asyncio.sleep(60)
        for text in wrong_starts(client.ledger.facts, ()):
            client.blame(text)


def play(play: EngineHarness) -> None:
    play.app(Lanes())
    play.finish()
