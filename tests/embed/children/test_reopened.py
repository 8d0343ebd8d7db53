"""A child that is retried or reset after its end gets its close policy again."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

import fusee
from fusee import Context
from fusee.base.limits import CHILD_ID_BYTES_MAX
from fusee.engine.outbox.reopening import NOTICE_AGAIN_US
from tests.embed.children.flows import Policy, go, status_of, waiter
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.waiting import until


@fusee.workflow
async def tolerant(ctx: Context, policy: Policy | None) -> int:
    """Outlive a child, and end as `waiter` does. 0 continues as new, and 1 awaits the child."""
    if policy is not None:
        with suppress(fusee.WorkflowFailed):
            await ctx.options(close_policy=policy).child(waiter, "c")
    value = await ctx.wait_for(go)
    if value < 0:
        raise ValueError("negative")
    if value == 1:
        return await ctx.get_child(waiter, "c")
    return value or ctx.continue_as_new(None)


async def with_ended_child(world, policy="terminate", value=-1):
    parent = await world.engine.start(tolerant, "p", policy)
    await world.settle()
    child = world.engine.get(waiter, "c")
    await child.signal(go, value)
    await world.settle()
    return parent, child


def reopen(child):
    return child.reset(to=1, reapply="none")


async def fate_of_child(world):
    await world.settle()
    info = await world.engine.get(waiter, "c").describe()
    return info.status.value, info.cancel_requested


@pytest.mark.parametrize("value", [-1, 5], ids=["failed", "completed"])
@pytest.mark.parametrize(
    ("policy", "fate"),
    [
        ("terminate", ("terminated", False)),
        ("cancel", ("running", True)),
        ("abandon", ("running", False)),
    ],
)
@in_loop
async def test_the_close_policy_applies_to_a_reset_child(policy, fate, value):
    async with opened(tolerant, waiter) as world:
        parent, child = await with_ended_child(world, policy, value)

        await reopen(child)
        assert (await parent.describe()).open_children == 1
        await parent.terminate()

        assert await fate_of_child(world) == fate


@in_loop
async def test_a_retried_parent_waits_for_its_reset_child_and_stops_it_after_a_restart():
    async with opened(tolerant, waiter) as world:
        parent = await world.engine.start(tolerant, "p", "terminate")
        await world.settle()
        await world.engine.get(waiter, "c").terminate()
        await world.settle()
        await reopen(world.engine.get(waiter, "c"))
        await parent.retry()
        await world.settle()

    async with opened(tolerant, waiter, log=world.log) as world:
        parent = world.engine.get(tolerant, "p")
        assert (await parent.describe()).open_children == 1
        await parent.terminate()
        assert await fate_of_child(world) == ("terminated", False)


@pytest.mark.parametrize("continues_first", [False, True])
@in_loop
async def test_the_link_passes_through_continue_as_new(continues_first):
    async with opened(tolerant, waiter) as world:
        parent, child = await with_ended_child(world)
        if not continues_first:
            await reopen(child)
        await parent.signal(go, 0)
        await world.settle()
        if continues_first:
            await reopen(child)
        assert await fate_of_child(world) == ("running", False)

        await parent.signal(go, 2)

        assert await fate_of_child(world) == ("terminated", False)


@in_loop
async def test_the_link_ends_with_the_child_and_a_look_up_gets_the_new_result():
    async with opened(tolerant, waiter) as world:
        parent, child = await with_ended_child(world)
        await (await reopen(child)).signal(go, 7)
        await world.settle()

        assert (await parent.describe()).open_children == 0
        await parent.signal(go, 1)
        assert await parent.result() == 7


@pytest.mark.parametrize("has_child_ended", [False, True])
@in_loop
async def test_a_reset_of_the_parent_keeps_the_link(has_child_ended):
    async with opened(tolerant, waiter) as world:
        parent, child = await with_ended_child(world)
        again = await reopen(child)
        if has_child_ended:
            await again.signal(go, 7)
            await world.settle()

        parent = await parent.reset(to=2)
        await world.settle()
        assert await status_of(world.engine, "c") == ("completed" if has_child_ended else "running")
        await parent.terminate()

        expected = "completed" if has_child_ended else "terminated"
        assert await fate_of_child(world) == (expected, False)


@in_loop
async def test_a_child_of_an_ended_parent_runs_on_until_the_retried_parent_ends():
    async with opened(tolerant, waiter) as world:
        parent, child = await with_ended_child(world)
        await parent.terminate()
        await world.settle()
        await reopen(child)
        parent = await parent.reset(to=2)
        parent = await parent.reset(to=2)
        assert await fate_of_child(world) == ("running", False)

        await parent.terminate()

        assert await fate_of_child(world) == ("terminated", False)


@in_loop
async def test_a_later_start_of_the_parents_id_does_not_adopt_the_child():
    async with opened(tolerant, waiter) as world:
        parent, child = await with_ended_child(world)
        await parent.terminate()
        stranger = await world.engine.options(reuse="allow").start(tolerant, "p", None)
        await reopen(child)

        await stranger.terminate()

        assert await fate_of_child(world) == ("running", False)


@fusee.workflow
async def impatient(ctx: Context) -> None:
    with suppress(fusee.WorkflowTimedOut):
        await ctx.options(timeout="1m").child(idle, "c")
    await ctx.wait_for(go)


@fusee.workflow
async def idle(ctx: Context) -> int:
    return await ctx.wait_for(go)


@in_loop
async def test_the_close_policy_applies_to_a_retried_child():
    async with opened(impatient, idle) as world:
        parent = await world.engine.start(impatient, "p")
        await world.settle()
        world.advance(61)
        await world.settle()
        child = await world.engine.get(idle, "c").retry()
        world.advance(59)

        await parent.terminate()

        with pytest.raises(fusee.WorkflowTerminated):
            await child.result()


@in_loop
async def test_the_notice_to_the_parent_is_completed_after_a_crash_at_any_point():
    async with opened(tolerant, waiter) as world:
        _, child = await with_ended_child(world)
        before = len(world.log)
        await reopen(child)

    for kept in range(before + 1, len(world.log) + 1):
        async with opened(tolerant, waiter, log=world.log[:kept]) as again:
            await again.settle()
            parent = again.engine.get(tolerant, "p")
            assert (await parent.describe()).open_children == 1
            await parent.terminate()
            assert await fate_of_child(again) == ("terminated", False)


@pytest.mark.parametrize("is_deleted", [False, True])
@in_loop
async def test_a_close_policy_outlasts_the_run_that_has_given_it(is_deleted):
    async with opened(tolerant, waiter) as world:
        parent, child = await with_ended_child(world)
        await parent.signal(go, 0)
        await world.settle()
        if is_deleted:
            await world.engine.delete("p", 1)

        await reopen(child)
        await world.engine.get(tolerant, "p").terminate()

        assert await fate_of_child(world) == ("terminated", False)


@pytest.mark.slow
@in_loop
async def test_a_child_waits_until_its_parent_has_room_for_it(caplog):
    long_ids = [f"{number:0512}" for number in range(CHILD_ID_BYTES_MAX // 512)]

    @fusee.workflow
    async def crowded(ctx: Context) -> None:
        with suppress(fusee.WorkflowFailed):
            await ctx.child(waiter, "c")
        await asyncio.wait([ctx.child(waiter, one) for one in long_ids])

    async with opened(crowded, waiter) as world:
        parent, child = await world.engine.start(crowded, "p"), world.engine.get(waiter, "c")
        await world.settle()
        await child.signal(go, -1)
        await until(parent.describe, lambda info: info.open_children == len(long_ids))

        await reopen(child)
        await world.settle()
        assert "waits until its parent is below the limit" in caplog.text
        assert not (await child.describe()).pending
        await world.engine.get(waiter, long_ids[0]).signal(go, 1)
        await until(parent.describe, lambda info: info.open_children < len(long_ids))
        world.advance(NOTICE_AGAIN_US / 1e6)
        await until(child.describe, lambda info: info.pending)
        await parent.terminate()

        await until(child.describe, lambda info: info.status == "terminated")
