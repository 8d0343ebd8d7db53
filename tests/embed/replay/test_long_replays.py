"""Whatever reaches a run while its long journal is decoded or replayed in slices (BG-3, BG-4)."""

from __future__ import annotations

import asyncio
import gc

import pytest

from fusee import Context, Query, WorkflowCancelled, WorkflowTerminated, workflow
from fusee.engine.runs.lifecycle import reload
from fusee.engine.turns.journal_decoder import JournalDecoder
from fusee.io.host.environment import Environment
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import ManualClock, opened

pytestmark = pytest.mark.stays("it watches one replay")

STEPS = 12
total = Query[None, int]("total")
events: list[str] = []
released: list[asyncio.Event] = []


async def one() -> int:
    return 1


async def slow() -> None:
    events.append("slow")
    await released[0].wait()


@workflow
async def long(ctx: Context) -> str:
    count = 0
    ctx.on_query(total)(lambda: count)
    running = ctx.step(slow)
    for _ in range(STEPS):
        count += await ctx.step(one)
    await running
    return await ctx.wait_for("go")


async def ends(world, run):
    released[0].set()
    await run.signal("go", "gone")
    assert await run.result() == "gone"
    assert events == ["slow"]


async def query(world, run):
    assert await run.query(total) == STEPS


async def describe(world, run):
    assert (await run.describe()).journal_operations == STEPS + 1


async def evict(world, run):
    reload(world.core, world.run_of("long"))
    await ends(world, run)


async def pause(world, run):
    await run.pause()
    await world.settle()
    assert world.run_of("long").program is None
    await run.resume()
    await ends(world, run)


async def cancel(world, run):
    await run.cancel()
    with pytest.raises(WorkflowCancelled):
        await run.result()


async def terminate(world, run):
    asked = asyncio.ensure_future(run.query(total))
    await run.terminate()
    assert await asked == STEPS
    with pytest.raises(WorkflowTerminated):
        await run.result()


async def reset(world, run):
    await run.reset(to=1, repeat_effects=True)
    released[0].set()
    await run.signal("go", "again")
    assert await run.result() == "again"


async def close(world, run):
    state = world.run_of("long")
    await world.engine.close()
    assert (state.program, state.decoder) == (None, None)


@pytest.mark.parametrize("is_decoded", [False, True], ids=["decoding", "replaying"])
@pytest.mark.parametrize(
    "act", [ends, query, describe, evict, pause, cancel, terminate, reset, close]
)
@in_loop
async def test_a_run_in_a_sliced_load_behaves_like_any_other(act, is_decoded):
    events[:], released[:] = [], [asyncio.Event()]
    clock = ManualClock()  # With it, a slice has one piece.
    async with opened(long, clock=clock, environment=Environment(clock, turns_max=1)) as world:
        run = await world.engine.start(long, "long")
        await until(lambda: run.query(total), lambda count: count == STEPS)
        core, state = world.core, world.run_of("long")
        reload(core, state)
        await until(lambda: state in core.replaying and bool(state.program) is is_decoded)

        await act(world, run)

        await until(lambda: not core.background.jobs)
        assert not core.replaying


@in_loop
async def test_a_finished_load_frees_its_decoder_without_a_collection():
    def decoders():
        return sum(type(one) is JournalDecoder for one in gc.get_objects())

    events[:], released[:] = [], [asyncio.Event()]
    clock = ManualClock()
    async with opened(long, clock=clock, environment=Environment(clock, turns_max=1)) as world:
        run = await world.engine.start(long, "long")
        await until(lambda: run.query(total), lambda count: count == STEPS)
        gc.disable()
        try:
            before = decoders()
            reload(world.core, world.run_of("long"))
            assert await run.query(total) == STEPS
            await until(lambda: not world.core.background.jobs)

            assert decoders() == before
        finally:
            gc.enable()
