"""Runs that use the additions of format level 4: how a fixture records them, and how they finish.

The writing commit runs `record_runs`, and today's code runs `check_runs_finish` on what it stored.
Like the fixture, the workflows never change.
"""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime

import pytest

import fusee
from fusee import At, Completion, Context, Limit, Update, workflow
from tests.compat import workflows as app

KEY = bytes(range(32))
SLOTS = Limit("slots", 1)
add = Update[int, int]("add")
tokens = {}


async def when() -> str:
    return "then" if app.is_recording else "now"


@workflow
async def guarded(ctx: Context) -> list[str]:
    """Records a patch and a status text, and cleans up slowly after a cancellation."""
    seen = [await ctx.step(when), str(ctx.patched("fix"))]
    ctx.set_status_text("waiting")
    try:
        seen.append(await ctx.wait_for(app.go))
    except asyncio.CancelledError as error:
        seen += [str(error), await ctx.step(when), await ctx.wait_for(app.go)]
    return seen


@workflow
async def parent(ctx: Context) -> list[list[str]]:
    early, late = ctx.child(guarded, "child-early"), ctx.child(guarded, "child-late")
    ctx.options(close_policy="terminate").child(guarded, "child-left")
    await early.signal(app.go, "from the parent")
    return [await early, await late]


@workflow
async def total(ctx: Context, amount: int) -> int:
    @ctx.on_update(add)
    async def add_amount(more: int) -> int:
        nonlocal amount
        amount += more
        return amount

    if await ctx.wait_for(app.go) == "continue":
        return ctx.continue_as_new(amount)
    return amount


async def publish(completion: Completion[int]) -> None:
    tokens["approval"] = completion.token


@workflow
async def approval(ctx: Context) -> int:
    return await ctx.await_completion("approval", int, publish)


@fusee.step(heartbeat="1h", limit=SLOTS, retry=fusee.Retry(2, initial="1ms"))
async def copy_rows() -> str:
    step = fusee.current_step()
    if step.attempt == 1:
        step.heartbeat({"row": 7})
        raise ConnectionError
    if app.is_recording:
        await asyncio.Event().wait()
    return f"from row {step.details['row']}"


@workflow
async def long_copy(ctx: Context) -> str:
    return await ctx.step(copy_rows)


async def fragile() -> str:
    if fusee.current_step().key in broken_keys:
        raise ConnectionError
    return fusee.current_step().key


broken_keys = {"retried/1/2"}


@workflow
async def repaired(ctx: Context) -> list[str]:
    return [await ctx.step(when), await ctx.step(fragile), await ctx.wait_for(app.go)]


WORKFLOWS = [guarded, parent, total, approval, long_copy, repaired]
FIRED_AT = datetime(2026, 1, 1, tzinfo=UTC)
SCHEDULED_ID = "yearly@2026-01-01T00:00:00Z"


async def record_runs(engine):
    """Bring the runs into their states, and return what a later engine needs to know."""
    await engine.limits.set(SLOTS, 3)
    cancelled, terminated, paused, reset = [
        await engine.options(memo={"for": name}).start(guarded, name)
        for name in ("cancelled", "terminated", "paused", "reset")
    ]
    await engine.options(delay="36500d").start(guarded, "delayed")
    await engine.options(timeout="1ms", timeout_grace=0).start(guarded, "timed-out")
    await engine.start(parent, "parent")
    await engine.start(approval, "approval")
    await engine.start(long_copy, "long-copy")
    counted, _ = await engine.options(request_id="first").update_with_start(
        total, "total", add, 2, 40
    )
    await counted.signal(app.go, "continue")
    retried = await engine.start(repaired, "retried")
    await engine.schedules.put("yearly", At([FIRED_AT, FIRED_AT.replace(year=2999)]), guarded)
    await engine.schedules.backfill("yearly", FIRED_AT, FIRED_AT)
    await asyncio.sleep(1)

    await cancelled.cancel("not needed")
    await terminated.terminate("a duplicate")
    await paused.pause()
    await paused.signal(app.go, "while paused")
    await reset.signal(app.go, "before the reset")
    await reset.result()
    await reset.reset(to=2)
    broken_keys.clear()
    await retried.retry()
    await asyncio.sleep(1)
    return {"token": tokens["approval"]}


async def check_runs_finish(engine, said):
    async def finish(definition, name):
        await engine.get(definition, name).signal(app.go, "go")
        return await engine.get(definition, name).result()

    began = ["then", "True"]
    info = await engine.get(guarded, "cancelled").describe()
    assert (info.cancel_requested, info.memo) == (True, {"for": "cancelled"})
    assert info.status_text == "waiting"
    assert await finish(guarded, "cancelled") == [*began, "not needed", "then", "go"]
    with pytest.raises(fusee.WorkflowTerminated, match="a duplicate"):
        await engine.get(guarded, "terminated").result()
    with pytest.raises(fusee.WorkflowTimedOut):
        await engine.get(guarded, "timed-out").result()
    assert (await engine.get(guarded, "paused").describe()).paused
    await engine.get(guarded, "paused").resume()
    assert await engine.get(guarded, "paused").result() == [*began, "while paused"]
    assert await engine.get(guarded, "delayed").journal() == []

    await finish(guarded, "child-late")
    children = await engine.get(parent, "parent").result()
    assert children == [[*began, "from the parent"], [*began, "go"]]
    with pytest.raises(fusee.WorkflowTerminated):
        await engine.get(guarded, "child-left").result()

    assert await engine.get(total, "total").update(add, 2, update_id="first") == 42
    assert await finish(total, "total") == 42
    await engine.complete(said["token"], 5)
    assert await engine.get(approval, "approval").result() == 5
    assert await engine.get(long_copy, "long-copy").result() == "from row 7"
    assert [limit.size for limit in await engine.limits.list()] == [3]

    assert (await engine.get(guarded, "reset").describe()).ordinal == 2
    assert await engine.get(guarded, "reset").result() == [*began, "before the reset"]
    assert await finish(repaired, "retried") == ["then", "retried/1/2", "go"]

    assert await finish(guarded, SCHEDULED_ID) == [*began, "go"]
    assert [time.year for time in await engine.schedules.next("yearly")] == [2999]
    assert await engine.schedules.backfill("yearly", FIRED_AT, FIRED_AT) == 0
