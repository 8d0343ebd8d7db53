"""The order of overdue timers while a new reign replays its runs (LD-5)."""

from __future__ import annotations

import asyncio

import fusee
from fusee import Context, Engine
from fusee.engine.residency.takeover import ActiveRunLoader, TakeoverReplay
from fusee.engine.runs.lifecycle import reload
from fusee.engine.timers import TimerKey


@fusee.workflow
async def waiting(ctx: Context) -> None:
    await ctx.wait_for("never")


def test_an_overdue_timer_waits_for_an_earlier_one_that_is_not_released_yet():
    async def main() -> list[bool]:
        async with Engine.open(":memory:", workflows=[waiting]) as engine:
            await engine.start(waiting, "replayed")
            core, scheduler = engine.runtime.core, engine.runtime.scheduler
            reload(core, core.table.open_runs()[0])
            takeover = TakeoverReplay(core, scheduler.parking, ActiveRunLoader(core.table), None)

            during_replay = takeover.withholds(TimerKey(1, 0, "a", 1, 2))
            scheduler.run_turns(10)
            return [during_replay, takeover.withholds(TimerKey(2, 0, "a", 1, 1))]

    assert asyncio.run(main()) == [True, True]
