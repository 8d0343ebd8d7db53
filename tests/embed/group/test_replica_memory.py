"""Runs that left a replica's run table are freed during the same view."""

from __future__ import annotations

import gc

from fusee import Context, workflow
from fusee.engine.runs.run_state import RunState
from fusee.io.host.environment import Environment
from sim.harness.engine_group import Group, InMemoryReplica
from tests.support.aio import in_loop, until

IMPATIENT = Environment(park_after_s=0.0)


@workflow
async def sleeps(ctx: Context) -> None:
    await ctx.sleep(86_400)


async def is_left(replica: InMemoryReplica) -> None:
    """Return once there is an open run, and none in memory."""
    table = replica.engine.runtime.core.table
    await until(lambda: table.open_count and not table.open_runs())


def count_kept(workflow_id: str) -> int:
    gc.collect()
    return sum(type(one) is RunState and one.workflow_id == workflow_id for one in gc.get_objects())


@in_loop
async def test_a_primary_keeps_no_run_that_came_back_and_has_left_again() -> None:
    group = Group(has_stores=True)
    async with group.joined(sleeps, environment=IMPATIENT) as primary:
        group.elect(primary)
        run = await primary.engine.start(sleeps, "asked-of-a-primary")
        await is_left(primary)

        for _ in range(3):
            await run.describe()
            await is_left(primary)

        assert count_kept("asked-of-a-primary") == 0


@in_loop
async def test_a_backup_keeps_no_run_that_sleeps_in_its_store() -> None:
    group = Group(has_stores=True)
    async with (
        group.joined(sleeps, environment=IMPATIENT) as primary,
        group.joined(sleeps, environment=IMPATIENT) as backup,
    ):
        group.elect(primary)
        run = await primary.engine.start(sleeps, "folded-by-a-backup")
        await is_left(primary)
        await is_left(backup)

        assert count_kept("folded-by-a-backup") == 0

        group.elect(backup)
        await group.finish(run.result())  # The store knows when it is due.
