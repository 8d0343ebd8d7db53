"""`fusee_steps_active` counts the steps that another worker could take over."""

from __future__ import annotations

import threading

from fusee import Context, Engine, workflow
from tests.embed.steps.test_limits import held, one_step, start_all
from tests.metrics.test_counters import measured, scraped, until_metric
from tests.support.aio import in_loop


@in_loop
async def test_steps_count_while_they_run_or_wait_for_a_thread():
    may_end = threading.Event()

    def occupy() -> None:
        may_end.wait()

    @workflow
    async def busy(ctx: Context) -> None:
        await ctx.step(occupy)

    async with measured(Engine.open(":memory:", workflows=[busy], sync_threads=2)) as engine:
        try:
            runs = [await engine.start(busy, name) for name in "abcde"]
            await until_metric(engine, 5, "fusee_steps_active")
        finally:
            may_end.set()
        for run in runs:
            await run.result()

        assert scraped(engine).get("fusee_steps_active") == 0


@in_loop
async def test_steps_that_wait_for_a_limit_do_not_count():
    held.__init__()
    async with measured(Engine.open(":memory:", workflows=[one_step], drain=0)) as engine:
        await start_all(engine, "abcde", "pair")

        found = await until_metric(engine, 2, "fusee_steps_active")

    assert found.get("fusee_limit_waiting", limit="pair") == 3
