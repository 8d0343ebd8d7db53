"""The IDs of schedules are reserved, except those that the application has used before."""

from __future__ import annotations

import pytest

from fusee import Context, Signal, WorkflowFailed, workflow
from fusee.engine.commands import start
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

go = Signal[None]("go")
TAKEN = "fusee:schedule:mine"


@workflow
async def waiter(ctx: Context) -> None:
    await ctx.wait_for(go)


@workflow
async def parent(ctx: Context) -> None:
    await ctx.child(waiter, TAKEN)


@pytest.mark.stays("an engine without the check")
@in_loop
async def test_a_run_from_before_the_ids_were_reserved_keeps_working(monkeypatch):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(start, "check_start", lambda *arguments: None)
        async with opened(waiter) as world:
            await world.engine.start(waiter, TAKEN)

    async with opened(waiter, log=world.log) as world:
        engine = world.engine.options(on_conflict="use_existing", reuse="allow")
        first = await engine.start(waiter, TAKEN)
        await first.signal(go)
        await first.result()
        second = await engine.start(waiter, TAKEN)
        await second.cancel()
        await engine.delete(TAKEN, 1)

        assert (first.ordinal, second.ordinal) == (1, 2)


@in_loop
async def test_a_child_cannot_take_the_id_of_a_schedule():
    async with opened(parent, waiter) as world:
        with pytest.raises(WorkflowFailed, match="ReservedId"):
            await world.finish(world.engine.run(parent, "p"))
