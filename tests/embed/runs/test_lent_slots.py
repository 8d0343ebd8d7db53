"""In a deadlock, a run lends its slot to one of its descendants at a time (QU-17)."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

import fusee
import fusee.testing
from fusee import Context, Queue, WorkflowCancelled, WorkflowTimedOut
from fusee.journal.pieces import at_once
from fusee.record.kinds import SlotLent
from tests.embed.runs.test_queue_waits import go, park_all
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened, records_in

pytestmark = pytest.mark.since_level(6, "the children of an older run are refused")
PAIR = Queue("pair", concurrency=2)
KEYS = Queue("keys", concurrency=4, concurrency_per_key=2)
PACED = Queue("paced", concurrency=2, rate=2, per="1h", burst=2)
QUEUES = {"pair": PAIR, "a": KEYS.key("a"), "paced": PACED}


@fusee.workflow
async def part(ctx: Context, rounds: int) -> None:
    await ctx.wait_for(go)
    return ctx.continue_as_new(rounds - 1) if rounds else None


@fusee.workflow
async def whole(ctx: Context, queue: str, count: int, rounds: int = 0) -> int:
    await ctx.wait_for(go)
    view = ctx.options(queue=QUEUES[queue])
    await asyncio.gather(*(view.child(part, f"{ctx.info.id}{n}", rounds) for n in range(count)))
    return count


@fusee.workflow
async def restless(ctx: Context) -> None:
    """After a cancellation, leave the first child open, and await a second one."""
    await ctx.wait_for(go)
    view = ctx.options(queue=PAIR, on_cancel="abandon")
    with suppress(asyncio.CancelledError):
        await view.child(part, "x0", 0)
    asyncio.current_task().uncancel()
    await view.child(part, "x1", 0)


WORKFLOWS = part, whole, restless


async def fill(world, queue="pair", *args, **options):
    """Let two parents take the slots, and then call their children."""
    view = world.engine.options(queue=QUEUES[queue], **options)
    runs = [await view.start(whole, name, queue, *(args or (1,))) for name in "xy"]
    await release(world, "x", "y")
    return runs


async def release(world, *workflow_ids):
    await world.settle()
    for workflow_id in workflow_ids:
        await world.engine.get("any", workflow_id).signal(go)
    await world.settle()


async def admitted(world):
    """Search for deadlocks, and return the open children that have a slot."""
    queues = await park_all(world)
    for _ in range(2):
        at_once(queues.search_deadlocks())
    await world.settle()
    ids = ("busy", "other", "x0", "x1", "y0", "y1")
    started = [one for one in ids if any(run == f"{one}/1" for run, _ in records_in(world.log))]
    infos = [await world.engine.get(part, one).describe() for one in started]
    return [info.id for info in infos if info.status == "running" and info.state != "queued"]


@pytest.mark.parametrize("queue", ["pair", "a"])
@in_loop
async def test_each_parent_lends_to_one_child_at_a_time_and_no_other_run_gets_in(queue):
    async with opened(*WORKFLOWS) as world:
        runs = await fill(world, queue, 2)
        await world.engine.options(queue=QUEUES[queue], priority=5).start(part, "other", 0)

        assert await admitted(world) == await admitted(world) == ["x0", "y0"]
        await release(world, "x0", "y0")
        assert await admitted(world) == ["x1", "y1"]
        await release(world, "x1", "y1")

        assert [await run.result() for run in runs] == [2, 2]
        assert await admitted(world) == ["other"]


@in_loop
async def test_nothing_is_lent_while_another_slot_will_be_free():
    async with opened(*WORKFLOWS) as world:
        await world.engine.options(queue=PAIR).start(part, "busy", 0)
        await world.engine.options(queue=PAIR).start(whole, "x", "pair", 1)
        await release(world, "x")

        assert await admitted(world) == ["busy"]


@in_loop
async def test_a_loan_that_only_waits_for_another_one_is_no_deadlock():
    @fusee.workflow
    async def top(ctx: Context) -> None:
        view = ctx.options(queue=PAIR)
        await asyncio.gather(*(view.child(whole, name, "pair", 1) for name in "xy"))

    async with opened(top, *WORKFLOWS) as world:
        await world.engine.queues.set(PAIR, concurrency=3)
        await world.engine.options(queue=PAIR).start(top, "top")
        await release(world, "x", "y")
        await world.engine.queues.set(PAIR, concurrency=1)

        assert await admitted(world) == ["x0"]
        assert world.core.queues.admitter.finder.deadlocks == []


@in_loop
async def test_a_paused_queue_and_a_rate_hold_a_loan_back():
    async with opened(*WORKFLOWS) as world:
        await fill(world, "paced")
        assert await admitted(world) == []
        await world.engine.queues.pause(PACED)
        world.advance(1_800)
        assert await admitted(world) == []

        await world.engine.queues.resume(PACED)

        assert len(await admitted(world)) == 1


@in_loop
async def test_a_loan_lasts_through_a_continuation_and_resets_of_both_runs():
    async with opened(*WORKFLOWS) as world:
        runs = await fill(world, "pair", 2, 1)
        await admitted(world)

        await release(world, "x0")
        await world.engine.get(part, "y0").reset(to=1)
        await runs[0].reset(to=4)

        assert await admitted(world) == ["x0", "y0"]
        loans = {run: one.lender for run, one in records_in(world.log) if type(one) is SlotLent}
        assert loans == {"x0/1": "x", "x0/2": "x", "y0/1": "y", "y0/2": "y"}


@pytest.mark.parametrize("end", ["cancel", "timeout"])
@in_loop
async def test_a_cancellation_and_a_timeout_reach_the_lender_and_its_children(end):
    async with opened(*WORKFLOWS) as world:
        runs = await fill(world, "pair", 2, timeout="1h")
        assert await admitted(world) == ["x0", "y0"]

        if end == "cancel":
            await asyncio.gather(*(run.cancel() for run in runs))

        for run in runs:
            with pytest.raises(WorkflowCancelled if end == "cancel" else WorkflowTimedOut):
                await world.finish(run.result())
        assert {(one.running, one.waiting) for one in await world.engine.queues.list()} == {(0, 0)}


def test_a_lender_that_has_gone_on_does_not_lend_again_even_after_a_crash():
    async def scenario(sim):
        view = sim.engine.options(queue=PAIR)
        runs = [await view.start(restless, "x"), await view.start(whole, "y", "pair", 1)]
        for run in runs:
            await run.signal(go)
        await sim.advance("1m")
        await runs[0].cancel()
        await sim.engine.get(part, "y0").terminate()
        await sim.engine.queues.set(PAIR, concurrency=1)
        await sim.advance("1h")

        await sim.crash()
        await sim.advance("1h")

        second = sim.engine.get(part, "x1")
        assert (await second.describe()).state == "queued"
        await sim.engine.get(part, "x0").signal(go)
        await second.signal(go)
        await runs[0].result()

    fusee.testing.Simulator(WORKFLOWS, seed=1).run(scenario)
