"""The operation `outcome`, which waits until a cancelled operation has really ended."""

import threading

import pytest

from tests.host.driver import HANG_S, Failure, Stopped
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real


async def ending_of(op):
    try:
        return await op
    except Failure as failure:
        return failure.error["type"]


def test_a_cancelled_step_gives_its_real_outcome_also_on_replay(open_host, tmp_path):
    begun, seen = threading.Semaphore(0), []

    def work(ending, attempt):
        begun.release()
        assert attempt.stop.wait(HANG_S)
        if ending == "returns":
            return "flushed"
        raise Stopped if ending == "stops" else Failure({"type": "Declined", "message": "no"})

    async def flow(ctx):
        steps = [ctx.step("work", work, one) for one in ("returns", "stops", "fails")]
        steps.append(ctx.step("look", work, "returns", read_only=True))
        await ctx.op("wait", name="go")
        endings = [await ending_of(ctx.op("outcome", operation=steps[0].id))]
        steps.append(ctx.step("never", work, "returns"))
        for step in steps:
            ctx.cancel(step)
        ctx.cancel(ctx.op("outcome", operation=steps[0].id))
        for step in steps * 2:
            endings.append(await ending_of(ctx.op("outcome", operation=step.id)))
        await ctx.step("after", lambda *_: None)
        seen.append(endings)
        await ctx.op("wait", name="go")
        return endings

    expected = ["ValueError", *["flushed", "StepCancelled", "Declined", *["StepCancelled"] * 2] * 2]
    host = open_host([flow], dir=str(tmp_path / "data"))
    host.start(flow, "a")
    for _ in range(4):
        assert begun.acquire(timeout=HANG_S)
    host.call("POST", "/runs/a/signals/go")
    wait_until(lambda: seen)
    assert host.close() == 0

    host = open_host([flow], dir=str(tmp_path / "data"))
    host.call("POST", "/runs/a/signals/go")

    assert host.result("a") == expected
    assert seen == [expected] * 2
    assert host.close() == 0


def test_a_cancelled_child_gives_its_real_outcome(open_host):
    async def stubborn(ctx):
        return await ctx.op("sleep", shield=True, duration="1h") or "completed anyway"

    async def parent(ctx):
        child = ctx.op("child", workflow="stubborn", workflow_id="child")
        await ctx.op("child_started", child=child.id)
        ctx.cancel(child)
        return await ctx.op("outcome", operation=child.id)

    host = open_host([parent, stubborn], dir=":memory:", skip_time=True)
    host.start(parent, "parent")

    assert host.result("parent") == "completed anyway"
    assert host.close() == 0


def test_a_parent_that_returns_before_its_child_is_held(open_host):
    async def receipt(ctx):
        return await ctx.op("wait", name="send")

    async def parent(ctx):
        child = ctx.op("child", workflow="receipt", workflow_id="child")
        await ctx.op("child_started", child=child.id)

    host = open_host([parent, receipt], dir=":memory:")
    host.start(parent, "parent")

    held = wait_until(lambda: host.call("GET", "/runs/parent").get("held"))

    assert "unawaited-child" in str(held)
    assert host.call("GET", "/runs/child")["status"] == "running"
    assert host.close() == 0
