"""Children in a group: calls from a backup, a failover, and format levels."""

from __future__ import annotations

from datetime import UTC, datetime

import fusee
from tests.embed.children.flows import FLOWS, awaiter, follow_up, go, waiter
from tests.embed.group.test_calls import three
from tests.support.aio import in_loop


@in_loop
async def test_a_child_reports_to_its_parent_after_a_failover():
    async with three(*FLOWS) as (group, (_, second, third)):
        run = await third.engine.start(awaiter, "p", "c")
        await group.settle()

        group.elect(second)
        await third.engine.get(waiter, "c").signal(go, 5)

        assert await run.result() == 5
        tree = await third.engine.tree("p")
        assert [(branch.link, branch.id) for branch in tree.branches] == [("", "p"), ("child", "c")]


@in_loop
async def test_a_chain_of_abandoned_children_passes_the_default_depth():
    async with three(follow_up) as (group, (_, _, third)):
        await third.engine.start(follow_up, "t-1", 1, 70)
        await group.settle()

        assert await third.engine.get(follow_up, "t-70").result() == "end"


@in_loop
async def test_a_schedule_keeps_its_headers_and_its_count_of_repeats_in_a_failover():
    @fusee.workflow
    async def tenant(ctx: fusee.Context) -> str:
        return ctx.headers["tenant"]

    day = datetime(2024, 5, 1, tzinfo=UTC)
    async with three(tenant) as (group, (_, second, third)):
        schedules = third.engine.schedules.options(headers={"tenant": "acme"}, paused=True)
        await schedules.put("s", fusee.Every("1d"), tenant)
        await schedules.backfill("s", day, day, repeat=True)

        group.elect(second)
        await schedules.backfill("s", day, day, repeat=True)
        await group.settle()

        assert await third.engine.get(tenant, "s@2024-05-01T00:00:00Z-repeat-2").result() == "acme"
