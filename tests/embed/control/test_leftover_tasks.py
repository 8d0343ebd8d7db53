"""A workflow that returns cancels the tasks that only wait, and is held for any others (CT-17)."""

import asyncio
import contextlib

import pytest

from fusee import Context, workflow
from fusee.record.kinds import OpKind, Scheduled
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened, records_in

pytestmark = pytest.mark.since_level(9, "an older run cuts its tasks off")


async def note(text: str) -> str:
    return text


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for("never")


async def reminds(ctx):
    try:
        while True:
            await ctx.sleep("1h")
    finally:
        await ctx.step("tidy up", note, "")


async def reminds_after_a_step(ctx):
    await ctx.step("remind", note, "")
    await reminds(ctx)


async def cleans_up_slowly(ctx):
    try:
        await ctx.wait_for("never")
    finally:
        await ctx.sleep("5s")
        await ctx.step("tidy up", note, "")


async def abandons_a_child(ctx):
    await ctx.options(close_policy="abandon").child(waits, "child").started()
    await reminds(ctx)


async def awaits_a_child(ctx):
    await ctx.child(waits, "child")


async def is_deaf(ctx):
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await ctx.sleep("1h")


@workflow
async def leaves(ctx: Context, task: str, continues: bool = False) -> str:
    if task:
        kept = asyncio.create_task(globals()[task](ctx))
        await asyncio.wait([kept], timeout=0)
    return ctx.continue_as_new("") if continues else "done"


def steps_of(world):
    calls = (record for _, record in records_in(world.log) if isinstance(record, Scheduled))
    return [call.name for call in calls if call.op == OpKind.STEP]


@pytest.mark.parametrize(
    ("task", "steps"),
    [
        (reminds, ["tidy up"]),
        (reminds_after_a_step, ["remind", "tidy up"]),
        (cleans_up_slowly, ["tidy up"]),
        (abandons_a_child, ["tidy up"]),
    ],
)
@in_loop
async def test_a_waiting_task_is_cancelled_and_cleans_up_after_any_crash(task, steps, caplog):
    async with opened(leaves, waits) as first:
        assert await first.finish(first.engine.run(leaves, "a", task.__name__)) == "done"
        assert steps_of(first) == steps
    assert caplog.text.count("[cancelled-tasks]") == 1

    for length in range(1, len(first.log)):
        async with opened(leaves, waits, log=first.log[:length]) as world:
            assert await world.finish(world.engine.get(leaves, "a").result()) == "done"
            assert steps_of(world) == steps


@in_loop
async def test_a_run_that_continues_as_new_cleans_up_first():
    async with opened(leaves) as world:
        assert await world.finish(world.engine.run(leaves, "a", "reminds", True)) == "done"
        assert steps_of(world) == ["tidy up"]


@pytest.mark.parametrize("task", [awaits_a_child, is_deaf])
@in_loop
async def test_a_task_that_would_lose_work_holds_the_run(task):
    async with opened(leaves, waits) as world:
        run = await world.engine.start(leaves, "a", task.__name__)
        await world.settle()
        world.advance(31)
        await world.settle()

        assert (await run.describe()).held.startswith("diagnostic:un")


@in_loop
async def test_an_older_run_cuts_a_waiting_task_off_and_is_not_held():
    async with opened(leaves) as world:
        world.engine.runtime.backend.node.format_level = 8

        assert await world.finish(world.engine.run(leaves, "a", "reminds")) == "done"
        assert steps_of(world) == []
