"""Slow rates, reopened children and fresh time limits in a group: at a failover, and at level 4."""

from __future__ import annotations

import pytest

from fusee import WorkflowTerminated
from tests.embed.children.flows import go, waiter
from tests.embed.children.test_reopened import reopen, tolerant
from tests.embed.group.test_calls import three
from tests.embed.steps.test_slow_rates import notify
from tests.support.aio import in_loop, until


def hourly_limit(replica):
    return next(
        one for one in replica.engine.runtime.runner.permits.describe() if one.name == "sms"
    )


@in_loop
async def test_each_new_primary_knows_the_tokens_that_the_others_have_used():
    async with three(notify) as (group, (first, second, third)):
        await third.engine.run(notify, "a", ["a"])
        group.elect(second)
        await third.engine.run(notify, "b", ["b"])
        group.elect(first)

        await third.engine.start(notify, "again", ["a", "b"])
        await third.engine.run(notify, "c", ["c"])

        assert hourly_limit(first).waiting == 2


@in_loop
async def test_a_step_whose_token_was_not_committed_runs_on_the_next_primary():
    async with three(notify) as (group, (first, second, third)):
        await third.engine.run(notify, "a", ["a"])
        permits = first.engine.runtime.runner.permits
        permits.withhold(10**15)
        run = await third.engine.start(notify, "b", ["b"])
        await until(lambda: hourly_limit(first).waiting)
        await group.settle()
        first.slow(True)
        permits.end_withholding()
        assert list(permits.delayed)

        group.elect(second, 0)
        first.slow(False)

        await run.result()
        group.elect(first)
        await third.engine.run(notify, "c", ["c"])


@in_loop
async def test_a_reset_child_gets_its_close_policy_from_the_next_primary():
    async with three(tolerant, waiter) as (group, (_, second, third)):
        parent = await third.engine.start(tolerant, "p", "terminate")
        await group.settle()
        await third.engine.get(waiter, "c").signal(go, -1)
        await group.settle()
        child = await reopen(third.engine.get(waiter, "c"))

        group.elect(second)
        await parent.terminate()

        with pytest.raises(WorkflowTerminated):
            await child.result()
