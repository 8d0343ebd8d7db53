"""Children, cancellations and completions in a run that started below format level 4 (J-12)."""

from __future__ import annotations

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from fusee import Completion, Context, PayloadMismatch, UpgradeRequired, WorkflowFailed, workflow
from tests.embed.group.test_calls import three
from tests.support.aio import in_loop
from tests.support.run_levels import started_at


@pytest.fixture
def old_release(monkeypatch):
    """Refuse each new call, as the releases did below format level 5, until `undo` is called."""
    monkeypatch.setattr("fusee.sdk.ops.later_calls.is_past_journal", lambda activation: False)
    return monkeypatch


@workflow
async def child(ctx: Context) -> str:
    return "done"


@workflow
async def idle(ctx: Context) -> None:
    await ctx.wait_for("never")


async def hand_out(completion: Completion[str]) -> None:
    pass


async def attempt(ctx: Context, call: str) -> str:
    try:
        if call == "child":
            await ctx.child(child, "child")
        elif call == "cancel":
            await ctx.external("idle").cancel()
        else:
            ctx.await_completion("review", str, hand_out).cancel()
    except UpgradeRequired:
        return "refused"
    return "called"


@workflow
async def twice(ctx: Context, call: str) -> list[str]:
    """Both attempts have the same position, so only their turns tell them apart."""
    go, end = ctx.wait_for("go"), ctx.wait_for("end")
    seen = [await attempt(ctx, call)]
    await go
    seen.append(await attempt(ctx, call))
    await end
    return seen


@workflow
async def parent(ctx: Context) -> str:
    await ctx.wait_for("go")
    return await ctx.child(child, "child")


@workflow
async def served(ctx: Context) -> None:
    @ctx.on_update("attempt")
    async def on_attempt() -> str:
        return await attempt(ctx, "child")

    await ctx.wait_for("end")


@pytest.mark.parametrize("call", ["child", "cancel", "completion"])
@pytest.mark.parametrize("run_level", [1, 3])
@in_loop
async def test_a_call_works_once_the_upgrade_is_final_and_a_replay_keeps_its_refusal(
    old_release, run_level, call
):
    async with three(twice, child, idle) as (group, replicas):
        engine = replicas[2].engine
        with started_at(run_level):
            await engine.start(idle, "idle")
            run = await engine.start(twice, "t", call)
        await group.settle()

        old_release.undo()
        await run.signal("go")
        await group.settle()
        group.elect(replicas[1])
        await run.signal("end")

        assert await run.result() == ["refused", "called"]


@in_loop
async def test_a_run_that_a_refusal_has_failed_is_retried_once_the_upgrade_is_final(old_release):
    async with three(parent, child) as (_, replicas):
        with started_at(1):
            run = await replicas[0].engine.start(parent, "p")
        await run.signal("go")
        with pytest.raises(
            WorkflowFailed, match="needs format level 5 in a run that started at level 1"
        ):
            await run.result()

        old_release.undo()

        assert await (await run.retry()).result() == "done"


@in_loop
async def test_a_refusal_that_an_update_has_reported_is_not_taken_back(old_release):
    async with three(served, child) as (group, replicas):
        with started_at(3):
            run = await replicas[2].engine.start(served, "s")
        assert await run.update("attempt") == "refused"

        old_release.undo()
        group.elect(replicas[1])

        assert await run.update("attempt") == "called"
        assert [entry.kind for entry in await run.journal()].count("child") == 1


@workflow
async def shows_refusal(ctx: Context) -> str:
    end = ctx.wait_for("end")
    seen = await attempt(ctx, "child")
    ctx.on_query("seen")(lambda: seen)
    await end
    return seen


@in_loop
async def test_a_refusal_at_the_end_of_the_last_turn_is_not_taken_back(old_release):
    async with three(shows_refusal, child) as (group, replicas):
        with started_at(3):
            run = await replicas[2].engine.start(shows_refusal, "s")
        assert await run.query("seen") == "refused"

        old_release.undo()
        group.elect(replicas[1])
        await run.signal("end")

        assert await run.result() == "refused"


@workflow
async def zone_of(ctx: Context, when: datetime) -> str:
    return str(when.tzinfo)


@workflow
async def asks_for_zone(ctx: Context) -> str:
    await ctx.wait_for("go")
    return await ctx.child(
        zone_of, "child", datetime(2027, 3, 27, tzinfo=ZoneInfo("Europe/Berlin"))
    )


@in_loop
async def test_the_child_of_an_old_run_gets_its_arguments_as_any_new_run_does(old_release):
    async with three(asks_for_zone, zone_of) as (_, replicas):
        with started_at(1):
            run = await replicas[0].engine.start(asks_for_zone, "p")
        old_release.undo()

        await run.signal("go")

        assert await run.result() == "Europe/Berlin"


@workflow
async def miscalls(ctx: Context) -> None:
    await ctx.wait_for("go")
    with pytest.raises(PayloadMismatch):
        ctx.child(zone_of, "child", "tomorrow")
    with pytest.raises(ValueError, match="read_only"):
        ctx.options(read_only=True).await_completion("review", str, hand_out)
    await ctx.wait_for("end")


@in_loop
async def test_a_call_with_bad_arguments_raises_the_same_error_live_and_on_replay(old_release):
    async with three(miscalls, zone_of) as (group, replicas):
        with started_at(3):
            run = await replicas[2].engine.start(miscalls, "p")
        old_release.undo()
        await run.signal("go")
        await group.settle()

        group.elect(replicas[1])
        await run.signal("end")
        await group.settle()

        assert (await run.describe()).status == "completed"
