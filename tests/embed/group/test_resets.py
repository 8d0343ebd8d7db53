"""Patches, resets and retries in a group: from a backup, across a failover, and below level 4."""

from __future__ import annotations

import asyncio

import pytest

from fusee import Context, ResetNotConfirmed, WorkflowFailed, workflow
from tests.embed.group.test_calls import three
from tests.embed.runs.test_reset import bulky_of, checkout_of, note
from tests.support.aio import in_loop, until
from tests.support.fakes.payments import Bank, review
from tests.support.run_levels import started_at


@pytest.mark.parametrize("verb", ["reset", "retry"])
@in_loop
async def test_a_request_whose_answer_is_lost_starts_one_run(verb):
    bank = Bank(down={"charge"})
    checkout = checkout_of(bank)
    async with three(checkout) as (group, (first, second, third)):
        run = await third.engine.start(checkout, "o")
        with pytest.raises(WorkflowFailed):
            await run.result()
        with pytest.raises(ResetNotConfirmed, match="step 'charge' at position 2 has failed"):
            await run.reset(to=2)
        send = first.line.send
        # From the moment of the request on, its answers are lost.
        first.line.send = lambda slot, data: (
            first.engine.runtime.core.table.last_ordinal("o") > 1 or send(slot, data)
        )
        call = run.retry() if verb == "retry" else run.reset(to=2, repeat_effects=True)
        asking = asyncio.ensure_future(call)
        await until(lambda: len(bank.keys) == 3)
        await group.settle()

        group.elect(second)

        assert (await asking).ordinal == 2
        assert (await third.engine.get(checkout, "o").describe()).ordinal == 2
        assert bank.keys[2:] == ["o/1/2" if verb == "retry" else "o/2/2"]


@pytest.mark.parametrize("surviving", [0, 1, 3, 8])
@in_loop
async def test_a_failover_in_the_middle_of_a_copy_loses_nothing(surviving):
    calls: list[int] = []
    bulky = bulky_of(calls)
    async with three(bulky) as (group, (first, second, third)):
        run = await third.engine.start(bulky, "o")
        await run.signal(note, "before")
        await group.settle()
        first.slow(True)
        asking = asyncio.ensure_future(run.reset(to=8))
        await until(lambda: first.engine.runtime.core.table.last_ordinal("o") == 2)

        group.elect(second, surviving)
        first.slow(False)

        assert (await asking).ordinal == 2
        await run.signal(note, "after")
        assert await run.result() == ["0123456", "before", "after"]
        assert calls == list(range(7))


@in_loop
async def test_a_run_of_an_earlier_level_is_patched_and_reset():
    @workflow
    async def bill(ctx: Context) -> list[bool]:
        before = ctx.patched("fee")
        await ctx.wait_for(review)
        after = ctx.patched("fee")
        await ctx.wait_for(review)
        return [before, after]

    async with three(bill) as (group, replicas):
        with started_at(1):
            run = await replicas[2].engine.start(bill, "o")
        await group.settle()

        await run.signal(review, True)
        await group.settle()
        await run.reset(to=3)
        group.elect(replicas[1])
        await run.signal(review, True)

        assert await run.result() == [True, True]


@pytest.mark.parametrize(("surviving", "ordinal"), [(0, 1), (1, 2), (3, 2), (9, 1)])
@in_loop
async def test_a_failover_in_the_middle_of_a_fork_leaves_one_complete_run(surviving, ordinal):
    calls: list[int] = []
    bulky = bulky_of(calls)
    async with three(bulky) as (group, (first, second, third)):
        run = await third.engine.start(bulky, "o")
        await run.signal(note, "before")
        await group.settle()
        first.slow(True)
        asking = asyncio.ensure_future(run.reset(to=8, new_id="f"))
        await until(lambda: first.engine.runtime.core.table.last_ordinal("f") == 1)

        group.elect(second, surviving)
        first.slow(False)

        fork = await asking
        await fork.signal(note, "after")
        assert await fork.result() == ["0123456", "before", "after"]
        assert (fork.ordinal, calls) == (ordinal, list(range(7)))
        assert (await run.describe()).status == "running"


@in_loop
async def test_a_run_of_an_earlier_level_is_forked():
    checkout = checkout_of(Bank())
    async with three(checkout) as (group, replicas):
        with started_at(4):
            run = await replicas[2].engine.start(checkout, "o")
        await group.settle()

        fork = await run.reset(to=3, new_id="f")

        await fork.signal(review, True)
        assert (await fork.result())[:3] == ["reserve 1", "charge 10", True]
