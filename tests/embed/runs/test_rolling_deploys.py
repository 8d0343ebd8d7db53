"""A start of a version that only an upgraded backup has, while the old code still leads."""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest

from fusee import Context, EngineConfig, Signal, UnknownWorkflow, workflow
from sim.harness.engine_group import Group
from tests.support.aio import in_loop

note = Signal[str]("note")


@workflow(name="order", version="1")
async def order_1(ctx: Context) -> str:
    return "old"


@workflow(name="order", version="2", retention="90d")
async def order_2(ctx: Context) -> str:
    return f"new, {await ctx.wait_for(note)}"


@asynccontextmanager
async def deploying(*, accepts):
    group, config = Group(), EngineConfig(drain=0.0, accept_unknown_workflows=accepts)
    async with (
        group.joined(order_1, config=config) as old,
        group.joined(order_1, order_2, config=config) as new,
    ):
        group.elect(old)
        await group.settle()
        yield group, old, new


@in_loop
async def test_the_run_is_held_until_a_replica_with_its_code_leads():
    async with deploying(accepts=True) as (group, old, new):
        run = await new.engine.start(order_2, "a")
        await run.signal(note, "sent while held")
        await group.settle()
        info = await run.describe()
        assert (info.version, info.held) == ("2", "no-code")
        assert old.engine.runtime.core.table.latest("a").facts().retention_s == 90 * 86_400

        group.elect(new)

        assert await group.finish(run.result()) == "new, sent while held"


@pytest.mark.parametrize(
    ("accepts", "on_conflict", "advice"),
    [
        (False, "fail", "set accept_unknown_workflows = true"),
        (True, "terminate_existing", "accept_unknown_workflows does not apply"),
    ],
)
@in_loop
async def test_otherwise_the_start_is_refused_and_names_the_setting(accepts, on_conflict, advice):
    async with deploying(accepts=accepts) as (_, old, new):
        with pytest.raises(UnknownWorkflow, match=advice):
            await new.engine.options(on_conflict=on_conflict).start(order_2, "a")

        assert old.engine.runtime.core.table.latest("a") is None
