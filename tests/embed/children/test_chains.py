"""A task enqueues its successor: the count of depth (CH-9), and long default IDs (CH-10)."""

from __future__ import annotations

from itertools import pairwise

import pytest

from fusee import ChildLimitExceeded, Context, Queue, workflow
from fusee.base.limits import ID_BYTES_MAX
from fusee.record.kinds import ChildScheduled, Started
from tests.embed.children.flows import follow_up
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


async def end_of_chain(world) -> tuple[int, str]:
    """Return the number and the result of the last run of a chain of `follow_up`."""
    await world.settle()
    number = len(world.records(Started))
    return number, await world.engine.get(follow_up, f"t-{number}").result()


@pytest.mark.parametrize("settings", [{}, {"child_depth": 3}])
@in_loop
async def test_no_depth_ends_a_chain(settings):
    async with opened(follow_up, **settings) as world:
        await world.engine.start(follow_up, "t-1", 1, 100)

        number, result = await end_of_chain(world)

    assert (number, result) == (100, "end")


@workflow
async def nests(ctx: Context, number: int, abandons: int) -> int:
    """Nest until the limit, and return the last number. The run `abandons` abandons its child."""
    policy = "abandon" if number == abandons else "cancel"
    try:
        child = ctx.options(close_policy=policy).child
        return await child(nests, f"n-{number + 1}", number + 1, abandons)
    except ChildLimitExceeded:
        return number


@pytest.mark.parametrize(("abandons", "last"), [(-1, 64), (10, 74), (64, 128)])
@in_loop
async def test_an_abandoned_child_may_nest_as_deeply_as_any_child_of_a_root(abandons, last):
    async with opened(nests) as world:
        assert await world.engine.run(nests, "n-0", 0, abandons) == last


@in_loop
async def test_a_chain_passes_through_a_queue_of_one_and_outlives_a_cancelled_link():
    @workflow(queue=Queue("one", concurrency=1))
    async def queued(ctx: Context, number: int) -> None:
        if number < 100:
            await (
                ctx.options(close_policy="abandon")
                .child(queued, f"q-{number + 1}", number + 1)
                .started()
            )
        if number == 70:
            await ctx.wait_for("never")

    async with opened(queued) as world:
        await world.engine.start(queued, "q-1", 1)
        await world.settle()
        await world.engine.get(queued, "q-70").cancel()
        await world.settle()

        assert await world.engine.get(queued, "q-100").result() is None


@workflow
async def mapped(ctx: Context, left: int) -> str:
    """Return the ID of the last run of a chain with default IDs."""
    if not left:
        await ctx.wait_for("go")
        return ctx.info.id
    try:
        return (await ctx.options(close_policy="abandon").map(mapped, [left - 1]))[0]
    except ValueError:
        await ctx.wait_for("go")
        return "too long"


@pytest.mark.parametrize("first", ["m", "x" + "é" * 250], ids=["short", "cut in a character"])
@in_loop
async def test_default_ids_change_only_where_they_would_be_too_long(first):
    async with opened(mapped) as world:
        await world.engine.start(mapped, first, 300)
        await world.settle()
        ids = [first, *(call.target for call in world.records(ChildScheduled))]

    assert len(set(ids)) == 301
    for parent, child in pairwise(ids):
        plain = f"{parent}:1:1"
        assert (child == plain) == (len(plain.encode()) <= ID_BYTES_MAX)
        assert len(child.encode()) <= ID_BYTES_MAX
        assert child.startswith(first[:30])

    async with opened(mapped, log=world.log) as world:
        await world.engine.get(mapped, ids[-1]).signal("go")

        assert await world.engine.get(mapped, first).result() == ids[-1]


@in_loop
async def test_a_shortened_id_is_fixed_and_tells_similar_parents_apart():
    async with opened(mapped) as world:
        for last in "ab":
            await world.engine.start(mapped, "x" * 511 + last, 1)
        await world.settle()

        assert [call.target for call in world.records(ChildScheduled)] == [
            "x" * 64 + "~6cccb79516e6910028ae87a12d1220a0:1:1",
            "x" * 64 + "~f576fe28ebf991c4b2f2d4ed2876c18b:1:1",
        ]


@in_loop
async def test_a_run_of_level_7_replays_the_refusal_of_a_long_default_id():
    async with opened(mapped) as world:
        world.core.log.format_level = 7
        await world.engine.start(mapped, "x" * 512, 1)
        await world.settle()

    async with opened(mapped, log=world.log) as world:
        run = world.engine.get(mapped, "x" * 512)
        await run.signal("go")

        assert await run.result() == "too long"
