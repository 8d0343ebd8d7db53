"""What crashes, evictions and months do to a run that sleeps, and to who waits for it."""

from __future__ import annotations

import asyncio

import pytest

from fusee import Context, workflow
from fusee.testing import Simulator


@workflow
async def sleeps(ctx: Context) -> int:
    await ctx.sleep("30d")
    return 1


def test_a_crash_does_not_begin_the_timeout_of_a_result_anew() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(sleeps, "s-1")
        began = sim.now()
        waiting = asyncio.create_task(run.result(timeout="1m"))
        await sim.advance("50s")
        await sim.crash()
        with pytest.raises(TimeoutError, match="within 60 s"):
            await waiting
        assert round((sim.now() - began).total_seconds()) == 60
        await sim.advance("30d")
        assert await run.result(timeout=0) == 1

    Simulator([sleeps]).run(scenario)
