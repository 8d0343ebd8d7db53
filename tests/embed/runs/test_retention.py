"""A closed run is deleted after its retention period, and its step keys are never reused."""

from __future__ import annotations

import pytest

from fusee import Context, RunNotFound, workflow
from fusee.testing import Simulator


@workflow(retention="1h")
async def short_lived(ctx: Context) -> int:
    await ctx.sleep(1)
    return 1


@workflow
async def usual(ctx: Context) -> int:
    return 2


def test_a_run_is_kept_for_as_long_as_its_workflow_says_and_its_id_counts_on() -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(short_lived, "a")
        await sim.engine.run(usual, "b")
        await sim.advance("59m")
        assert (await sim.engine.get(short_lived, "a").describe()).ordinal == 1

        await sim.advance("2m")
        with pytest.raises(RunNotFound):
            await sim.engine.get(short_lived, "a").describe()
        assert await sim.engine.get(usual, "b").result() == 2

        again = await sim.engine.start(short_lived, "a")
        assert again.ordinal == 2
        await sim.crash()
        assert await again.result() == 1

    Simulator([short_lived, usual], seed=1).run(scenario)


@workflow(retention="1m")
async def brief(ctx: Context) -> None:
    """Leave nothing for long."""


def test_a_run_that_is_kept_for_less_than_those_before_it_goes_in_its_own_time() -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(usual, "a")
        await sim.advance("10s")
        run = await sim.engine.start(brief, "b")
        await run.result()

        await sim.advance("2m")

        with pytest.raises(RunNotFound):
            await run.describe()

    Simulator([usual, brief], seed=1).run(scenario)


@workflow(retention=None)
async def kept(ctx: Context, more: int) -> str:
    return ctx.continue_as_new(more - 1) if more else "of value"


def test_a_run_that_continues_another_is_kept_for_as_long_as_its_workflow_says() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(kept, "a", 2)
        assert await run.result() == "of value"

        await sim.advance("90d")

        assert await run.result() == "of value"

    Simulator([kept], seed=1).run(scenario)


def test_an_engine_that_opens_deletes_what_is_over_though_nothing_is_written() -> None:
    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(short_lived, "a")
        await sim.advance("5m")
        await sim.crash()

        await sim.advance("2h")

        assert (await sim.engine.start(short_lived, "a")).ordinal == 2

    Simulator([short_lived], seed=1).run(scenario)
