"""A run is advised to continue as new when its journal is long, and is held at the limit."""

from __future__ import annotations

import pytest

from fusee import Context, Engine, Query, Signal, workflow
from fusee.base.errors import RunHeld
from fusee.base.limits import JOURNAL_BYTES_ENOUGH, KIB, MIB, OPERATIONS_ENOUGH, OPERATIONS_MAX
from fusee.testing import Simulator
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

PAGE_BYTES = 128 * KIB


async def fetch_page() -> str:
    return "x" * PAGE_BYTES


@workflow
async def until_it_is_enough(ctx: Context, is_large: bool, sizes: list[int]) -> list[int]:
    """Works until it is told to continue, twice; returns how many operations that took."""
    while not ctx.should_continue_as_new:
        if is_large:
            await ctx.step(fetch_page)
        else:
            ctx.random()
    sizes = [*sizes, ctx.journal_size()]
    return sizes if len(sizes) == 2 else ctx.continue_as_new(is_large, sizes)


@workflow
async def never_continues(ctx: Context) -> None:
    while True:
        for _ in range(1_000):
            ctx.random()
        await ctx.sleep(0)


@in_loop
async def test_each_run_of_a_chain_has_enough_after_so_many_operations() -> None:
    async with opened(until_it_is_enough) as world:
        sizes = await world.finish(world.engine.run(until_it_is_enough, "w", False, []))

    assert sizes == [OPERATIONS_ENOUGH] * 2


@in_loop
async def test_or_after_so_many_bytes() -> None:
    async with opened(until_it_is_enough) as world:
        sizes = await world.finish(world.engine.run(until_it_is_enough, "w", True, []))

    assert sizes == [JOURNAL_BYTES_ENOUGH // PAGE_BYTES] * 2


@in_loop
async def test_a_run_that_never_continues_is_held_and_told_what_to_do() -> None:
    async with opened(never_continues) as world:
        await world.finish(world.engine.start(never_continues, "w"))
        await world.settle()
        held = world.held("w")

    assert held is not None
    assert held.reason == "journal-full"
    assert f"{OPERATIONS_MAX:,} operations" in held.text
    assert "continue_as_new" in held.text


@pytest.mark.stays("how often a run is replayed")
def test_a_run_with_a_long_journal_stays_for_a_short_wait_and_leaves_for_a_long_one() -> None:
    loads: list[None] = []

    @workflow
    async def polls(ctx: Context) -> None:
        loads.append(None)
        for _ in range(1_000):
            await ctx.sleep(0.01)
        for wait_s in (20, 20, 20, 3_600):
            await ctx.sleep(wait_s)

    async def scenario(sim: Simulator) -> None:
        await sim.engine.start(polls, "w")
        await sim.advance("5m")
        assert len(loads) == 1
        await sim.advance("2h")
        assert len(loads) == 2

    Simulator([polls], seed=1).run(scenario)


go: Signal[str] = Signal[str]("go")
told_at: Query[None, int] = Query[None, int]("told_at")


@workflow
async def draws_a_lot(ctx: Context) -> str:
    enough_at = 0
    ctx.on_query(told_at)(lambda: enough_at)
    for _ in range(20_001):
        ctx.random()
        if not enough_at and ctx.should_continue_as_new:
            enough_at = ctx.journal_size()
    return await ctx.wait_for(go)


@in_loop
async def test_higher_limits_release_a_run_and_lower_ones_replay_it_all_the_same(tmp_path) -> None:
    low = {"journal_operations": 20_000, "journal_bytes": 32 * MIB}
    async with Engine.open(tmp_path, workflows=[draws_a_lot], **low) as engine:
        run = await engine.start(draws_a_lot, "w")
        with pytest.raises(RunHeld, match="20,000 operations(?s:.*)journal_operations="):
            await run.query(told_at)
    async with Engine.open(tmp_path, workflows=[draws_a_lot]) as engine:
        assert await engine.get(draws_a_lot, "w").query(told_at) == OPERATIONS_ENOUGH
    async with Engine.open(tmp_path, workflows=[draws_a_lot], **low) as engine:
        run = engine.get(draws_a_lot, "w")
        assert await run.query(told_at) == OPERATIONS_ENOUGH
        await run.signal(go, "on")
        assert await run.result() == "on"
        info = await run.describe()

    assert (info.journal_operations, info.journal_operations_max) == (20_002, 20_000)
    assert (info.journal_bytes, info.journal_bytes_max) == (len('"on"'), 32 * MIB)


@pytest.mark.parametrize("name", ["journal_operations", "journal_bytes"])
@pytest.mark.parametrize("value", [OPERATIONS_ENOUGH, 1e9, True, None])
def test_a_limit_that_could_hold_a_run_before_it_is_told_is_refused(name, value) -> None:
    with pytest.raises(ValueError, match=f"{name}=.*a whole number of at least"):
        Engine.open(":memory:", workflows=[], **{name: value})
