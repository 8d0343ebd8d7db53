"""A run that is suspected of stalling its primaries is a problem on every surface (CL-6)."""

from __future__ import annotations

import asyncio

from cluster.local.ports import free_ports
from fusee import Context, Engine, workflow
from fusee.journal.stalls import TRIAL_US_MAX
from fusee.record.kinds import Stalled
from tests.support.aio import in_loop, until
from tests.support.problems import Surfaces


@in_loop
async def test_a_suspect_is_a_problem_until_its_step_has_ended(tmp_path):
    may_end = asyncio.Event()

    async def convert() -> None:
        await may_end.wait()

    @workflow
    async def job(ctx: Context) -> None:
        await ctx.step(convert)

    async with Engine.open(tmp_path, workflows=[job], drain=0) as engine:
        run = await engine.start(job, "j")
        await until(run.describe, lambda info: info.pending)
        core = engine.runtime.core
        stalls = [Stalled(core.log.now_us(), reign, [1], TRIAL_US_MAX) for reign in (1, 2)]
        core.append(core.table.open_run("j", 1), stalls)

    (port,) = free_ports(1)
    async with Engine.open(tmp_path, workflows=[job], health=f"127.0.0.1:{port}") as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path)
        assert "1 run suspected" in await surfaces.agree_on("step_stalls_primary")

        may_end.set()
        await surfaces.agree_on()
