"""A long replay gives way to other runs, and ends although they never rest (BG-1, BG-2)."""

from __future__ import annotations

import asyncio
from statistics import median
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Signal
from fusee.engine.runs.lifecycle import is_loading, reload

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

STEPS = 200
RUNS_MAX = 1_000
go = Signal[str]("go")


class LongAndQuick:
    """One run with a long journal, and quick ones without a gap between them."""

    def workflows(self, service: Service) -> list:
        async def work() -> None:
            service.call()
            await asyncio.sleep(0)

        @fusee.workflow
        async def long(ctx: Context) -> None:
            for self.reached in range(1, STEPS + 1):
                await ctx.step(work)
            await ctx.wait_for(go)

        @fusee.workflow
        async def quick(ctx: Context) -> None:
            for _ in range(3):
                await ctx.step(work)

        self.long, self.quick, self.reached = long, quick, 0
        return [long, quick]

    async def drive(self, client: Client) -> None:
        await client.start(self.long, "long")
        await asyncio.sleep(1)
        core = client.engine.runtime.core
        run = core.table.latest_open("long")
        self.reached, count, waited = 0, 0, list[int]()
        reload(core, run)
        while is_loading(run) and count < RUNS_MAX:
            before, count = self.reached, count + 1
            await client.start(self.quick, f"quick {count}")
            await client.result(f"quick {count}")
            waited.append(self.reached - before)
        client.expect(self.reached, STEPS, "the replayed steps")
        usual = median(waited)
        client.expect(usual <= 10, True, f"a quick run waits for few replayed steps, not {usual}")
        await client.signal("long", go, "go", "1")
        await client.result("long")


def play(play: EngineHarness) -> None:
    play.app(LongAndQuick())
    play.finish()
