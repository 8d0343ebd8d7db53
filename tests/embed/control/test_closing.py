"""What each kind of end does to each kind of pending work."""

from __future__ import annotations

import asyncio
from typing import NamedTuple

import pytest

import fusee
from fusee import Context, workflow
from fusee.record.kinds import Closed, Started
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened, records_in


class End(NamedTuple):
    status: str
    error: type[Exception] | None
    """What `result()` raises."""
    stops_step: bool
    """Whether a running step with effects is asked to stop at once."""
    waits_s: float | None
    """How long the run waits for a step that does not stop; None is no limit."""


ENDS = {
    "return": End("completed", None, False, 30),
    "raise": End("failed", fusee.WorkflowFailed, True, 30),
    "cancel": End("cancelled", fusee.WorkflowCancelled, True, None),
    "terminate": End("terminated", fusee.WorkflowTerminated, True, 0),
    "time out": End("timed_out", fusee.WorkflowTimedOut, True, 45),
}


class Service:
    """A step that notes requests to stop, and ends only when the test lets it."""

    def __init__(self) -> None:
        self.may_end = asyncio.Event()
        self.stop_requests = 0

    async def call(self) -> str:
        while not self.may_end.is_set():
            try:
                await self.may_end.wait()
            except asyncio.CancelledError:
                self.stop_requests += 1
        return "late"


def flow_with(service: Service):
    @workflow
    async def flow(ctx: Context, pending: str) -> None:
        if pending == "step":
            kept = [ctx.step(service.call)]
        else:
            read = ctx.options(read_only=True).step(service.call)
            kept = [read, ctx.sleep("9d"), ctx.wait_for("other", timeout="9d")]
        waiting = asyncio.ensure_future(asyncio.wait(kept))
        if await ctx.wait_for("end") == "raise":
            raise ValueError(waiting.done())

    return flow


async def start_and_end(world, flow, pending: str, how: str) -> fusee.Run[None]:
    run = await world.engine.options(timeout="1d", timeout_grace=45).start(flow, "a", pending)
    await run.signal("unread", 1)
    await world.settle()
    if how == "time out":
        world.advance(24 * 3600)
    elif how in ("cancel", "terminate"):
        await getattr(run, how)()
    else:
        await run.signal("end", how)
    await world.settle()
    return run


@pytest.mark.parametrize("how", ENDS)
@in_loop
async def test_a_step_with_effects_delays_the_end(how):
    end, service = ENDS[how], Service()
    flow = flow_with(service)
    async with opened(flow, strict=False) as world:
        try:
            run = await start_and_end(world, flow, "step", how)

            assert service.stop_requests == end.stops_step
            if end.waits_s != 0:
                world.advance((end.waits_s or 3600) - 1)
                await world.settle()
                assert (await run.describe()).finishing
                world.advance(1)
            if end.waits_s is None:
                service.may_end.set()
            await world.settle()
            assert (await run.describe()).status == end.status
        finally:
            service.may_end.set()
        await world.settle()
        assert (await run.journal())[0].outcome == ('"late"' if end.waits_s is None else None)


@pytest.mark.parametrize("how", ENDS)
@in_loop
async def test_other_operations_are_dropped_and_unread_signals_are_counted(how):
    end, service = ENDS[how], Service()
    flow = flow_with(service)
    async with opened(flow) as world:
        try:
            run = await start_and_end(world, flow, "others", how)
        finally:
            service.may_end.set()

        info = await run.describe()
        assert (info.status, info.pending, info.unread_signals) == (end.status, [], {"unread": 1})
        assert len(world.core.timers) == 0
        (result,) = await asyncio.gather(run.result(), return_exceptions=True)
        assert type(result) is (end.error or type(None))


async def unwind() -> None:
    raise AssertionError("no cleanup may run")


@workflow
async def careful(ctx: Context) -> None:
    ctx.on_query("state")(lambda: "waiting")
    try:
        await ctx.sleep("1d")
    finally:
        await ctx.step(unwind)


@in_loop
async def test_termination_runs_no_cleanup_and_the_run_still_answers_queries():
    async with opened(careful) as world:
        run = await world.engine.start(careful, "a")
        await world.settle()

        await run.terminate("duplicate")

        with pytest.raises(fusee.WorkflowTerminated) as raised:
            await run.result()
        assert raised.value.reason == "duplicate"
        assert [entry.kind for entry in await run.journal()] == ["sleep"]
        assert await run.query("state") == "waiting"


@in_loop
async def test_terminate_existing_ends_a_paused_run_under_the_ticket_of_the_new_start():
    async with opened(careful) as world:
        old = await world.engine.start(careful, "a")
        await old.pause()
        replacing = world.engine.options(on_conflict="terminate_existing", memo={"n": 2})

        new = await replacing.start(careful, "a")

        assert ((await old.describe()).status, (await new.describe()).memo) == (
            "terminated",
            {"n": 2},
        )
        kinds = [[type(record) for _, record in records_in([ticket])] for ticket in world.log]
        assert any(Closed in of_ticket and Started in of_ticket for of_ticket in kinds)
        assert not (await new.describe()).paused
