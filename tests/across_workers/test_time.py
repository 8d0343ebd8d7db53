"""Workers only estimate the server's time, but an effect never comes before its cause (WK-6)."""

from datetime import datetime

import pytest

import fusee
from tests.across_workers.cluster import cluster_of
from tests.support.aio import in_loop


@fusee.workflow
async def child(ctx) -> datetime:
    return ctx.now()


@fusee.workflow
async def parent(ctx, child_id: str) -> list[datetime]:
    return [ctx.now(), await ctx.child(child, child_id), ctx.now()]


@pytest.mark.parametrize("ahead", [0, 1], ids=["parent", "child"])
@in_loop
async def test_time_does_not_go_back_between_a_parent_and_its_child(tmp_path, ahead):
    async with cluster_of(tmp_path, [parent, child]) as cluster:
        log = cluster.workers[ahead].runtime.core.log
        log.advance_time(log.now_us() + 30_000_000)

        before, during, after = await cluster.engine.run(parent, cluster.id_on(0), cluster.id_on(1))

    assert before <= during <= after
