"""No time of a schedule fires twice, after a crash, an outage or a deletion of its run (SC-1)."""

from __future__ import annotations

import asyncio
from datetime import timedelta
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Every
from fusee.base.durations import instant
from fusee.testing.world.scheduler import START_US
from sim.checkers.schedules import wrong_starts

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

FIRST = instant(START_US).replace(second=0, microsecond=0) + timedelta(minutes=2)
TIMES = [FIRST + timedelta(minutes=n) for n in range(30)]
IDS = [f"s@{time:%Y-%m-%dT%H:%M:%SZ}" for time in TIMES]


class Minutes:
    """A schedule has 30 times. After the last, its runs are deleted and all are backfilled."""

    def workflows(self, service: Service) -> list:
        @fusee.workflow
        async def job(ctx: Context) -> None:
            await ctx.sleep(1)

        self.job = job
        return [job]

    async def drive(self, client: Client) -> None:
        engine = client.engine
        schedules = engine.schedules.options(overlap="buffer_all", starts=FIRST, ends=TIMES[-1])
        await schedules.put("s", Every("1m"), self.job)
        await asyncio.sleep(2_000)
        client.expect((await schedules.describe("s")).started, len(IDS), "the number of starts")
        for run_id in IDS:
            await engine.delete(run_id)
        accepted = await schedules.backfill("s", FIRST, TIMES[-1])
        client.expect(accepted, 0, "the number of times that the backfill has accepted")
        await asyncio.sleep(60)
        for text in wrong_starts(client.ledger.facts, ()):
            client.blame(text)


def play(play: EngineHarness) -> None:
    play.app(Minutes())
    play.at(record="Started", of=f"{IDS[2]}/1").crash("landed")
    play.live()
    play.sleep(300)
    play.finish()
