"""The deploy check and the harmless edits, on runs that use the other features."""

from __future__ import annotations

import asyncio

import pytest

import fusee
from fusee.base.deploy_verdict import DeployState
from tests.support.aio import in_loop
from tests.support.waiting import until

KEY = bytes(range(32))
WAITING = ("cancelled", "continued", "family", "family-child", "forked", "paused", "reset")


def order_of(calls, *, reads_time, last_step="pack"):
    """Return one build's workflow. Each of its runs comes to wait for the signal "go"."""

    async def work(name: str) -> None:
        calls.append(name)

    async def pack_and_wait(ctx):
        if reads_time:
            ctx.now()
        await ctx.step(last_step, work, ctx.info.id)
        await ctx.wait_for("go")

    @fusee.workflow
    async def order(ctx: fusee.Context, kind: str) -> str:
        if not reads_time:
            ctx.now()
        await ctx.step("reserve", work, kind)
        if kind == "continued":
            await ctx.wait_for("next")
            return ctx.continue_as_new("plain")
        child = ctx.child(order, "family-child", "plain") if kind == "family" else None
        try:
            if kind == "cancelled":
                await ctx.wait_for("never")
        finally:
            await pack_and_wait(ctx)
        return kind if child is None else await child

    return order


async def at_wait(engine, order, workflow_id, signal="go"):
    run = engine.get(order, workflow_id)
    await until(run.describe, lambda info: any(op.name == signal for op in info.pending))
    return run


async def leave_runs(path, key):
    order = order_of([], reads_time=False)
    async with fusee.Engine.open(path, workflows=[order], build="one", key=key) as engine:
        for kind in ("cancelled", "continued", "family", "paused", "reset"):
            await engine.start(order, kind, kind)
        await (await at_wait(engine, order, "cancelled", "never")).cancel()
        continued = await at_wait(engine, order, "continued", "next")
        await continued.signal("unread")
        await continued.signal("next")
        await (await at_wait(engine, order, "paused")).pause()
        source = await at_wait(engine, order, "reset")
        await source.reset(to=3, new_id="forked", repeat_effects=True)
        await source.reset(to=3, repeat_effects=True)
        for workflow_id in WAITING:
            await at_wait(engine, order, workflow_id)


def deploy(path, order, key):
    settings = {"build": "two", "deploy_check": True, "strict": True, "key": key}
    return fusee.Engine.open(path, workflows=[order], **settings)


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@in_loop
async def test_a_bad_build_fails_for_each_run_and_a_harmless_one_finishes_them(tmp_path, key):
    await leave_runs(tmp_path, key)
    calls = []

    with pytest.raises(fusee.DirectoryRefused, match="for 7 runs"):
        async with deploy(tmp_path, order_of(calls, reads_time=False, last_step="wrap"), key):
            pass

    async with deploy(tmp_path, order := order_of(calls, reads_time=True), key) as engine:
        verdict = engine.runtime.deploy_verdict
        assert (verdict.state, verdict.checked_runs) == (DeployState.PASSED, len(WAITING))
        runs = [engine.get(order, workflow_id) for workflow_id in WAITING]
        await engine.get(order, "paused").resume()
        for run in runs:
            await run.signal("go")
        cancelled, *others = await asyncio.gather(
            *(run.result() for run in runs), return_exceptions=True
        )

    assert isinstance(cancelled, fusee.WorkflowCancelled)
    assert others == ["plain", "plain", "plain", "reset", "paused", "reset"]
    assert calls == []
