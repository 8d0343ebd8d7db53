"""A retried, reset or forked run that is stopped in its queue still cleans up (QU-15)."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from fusee import Context, Queue, Signal, WorkflowCancelled, WorkflowTimedOut
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

PAYOUTS = Queue("payouts", concurrency=1)
go = Signal[None]("go")


@fusee.workflow(queue=PAYOUTS)
async def blocker(ctx: Context) -> None:
    await ctx.wait_for(go)


class Bank:
    """A payout that debits and then fails, and the steps that it has run."""

    def __init__(self):
        self.steps = []

        async def book(what: str) -> None:
            self.steps.append(what)
            if what == "send":
                raise ConnectionError("the bank is down")

        @fusee.workflow(queue=PAYOUTS)
        async def payout(ctx: Context) -> None:
            await ctx.step(book, "debit")
            try:
                await ctx.step(book, "send")
            except asyncio.CancelledError:
                await ctx.sleep("10s")
                await ctx.step(book, "refund")
                raise

        self.payout = payout

    async def fail(self, world, **options):
        """Return a payout that has failed, and fill its queue."""
        run = await world.engine.options(**options).start(self.payout, "p")
        await world.settle()
        await world.engine.start(blocker, "blocker")
        await world.settle()
        return run


async def pass_time(world, seconds):
    world.advance(seconds)
    await world.settle()


async def unblock(world):
    await world.engine.get(blocker, "blocker").signal(go)
    await world.settle()


@pytest.mark.parametrize("how", ["retry", "reset", "fork"])
@in_loop
async def test_a_cancelled_run_cleans_up_once_it_has_its_slot_also_after_a_restart(how):
    bank = Bank()
    async with opened(bank.payout, blocker) as world:
        run = await bank.fail(world, queue_timeout="1m")
        new_id = "fork" if how == "fork" else None
        run = await (
            run.retry() if how == "retry" else run.reset(to=2, new_id=new_id, repeat_effects=True)
        )
        await run.cancel("not wanted")
        await pass_time(world, 3_600)

        assert (await run.describe()).state == "queued"

    async with opened(bank.payout, blocker, log=world.log) as again:
        await unblock(again)

        with pytest.raises(WorkflowCancelled, match="not wanted"):
            await again.finish(again.engine.get(bank.payout, run.id).result())
        assert bank.steps == ["debit", "send", "refund"]


@pytest.mark.parametrize("timeout", [None, "1m"])
@pytest.mark.parametrize("is_noticed", [True, False])
@in_loop
async def test_a_run_that_reaches_its_queue_timeout_cleans_up_and_then_times_out(
    timeout, is_noticed
):
    bank = Bank()
    async with opened(bank.payout, blocker) as world:
        run = await bank.fail(world, queue_timeout="1m", timeout=timeout)
        await run.retry()
        await world.settle()

        world.advance(3_600)
        if is_noticed:
            await world.settle()
        await unblock(world)

        with pytest.raises(WorkflowTimedOut, match="queue_timeout"):
            await world.finish(run.result())
        assert bank.steps == ["debit", "send", "refund"]


@in_loop
async def test_a_paused_run_cleans_up_after_it_is_resumed():
    bank = Bank()
    async with opened(bank.payout, blocker) as world:
        run = await bank.fail(world)
        await run.retry()
        await run.pause()
        await run.cancel()
        await unblock(world)

        await run.resume()

        with pytest.raises(WorkflowCancelled):
            await world.finish(run.result())
        assert bank.steps == ["debit", "send", "refund"]


@pytest.mark.parametrize(("policy", "cleanup"), [("cancel", ["refund"]), ("terminate", [])])
@in_loop
async def test_the_close_policy_decides_whether_a_retried_child_cleans_up(policy, cleanup):
    bank = Bank()

    @fusee.workflow
    async def batch(ctx: Context) -> None:
        child = ctx.options(close_policy=policy).child(bank.payout, "p")
        await asyncio.gather(child, ctx.wait_for(go), return_exceptions=True)

    async with opened(batch, bank.payout, blocker) as world:
        parent = await world.engine.start(batch, "batch")
        await world.settle()
        await world.engine.start(blocker, "blocker")
        run = await world.engine.get(bank.payout, "p").retry()

        await parent.signal(go)
        await world.settle()
        await unblock(world)
        await pass_time(world, 10)

        assert (await run.describe()).status != "running"
        assert bank.steps == ["debit", "send", *cleanup]


@in_loop
async def test_a_run_that_is_reset_to_its_beginning_ends_at_once():
    bank = Bank()
    async with opened(bank.payout, blocker) as world:
        run = await bank.fail(world)
        await run.reset(to=1, repeat_effects=True)

        await run.cancel()

        with pytest.raises(WorkflowCancelled):
            await run.result()
