"""A start that follows a run which did not complete may repeat its effects, and the log says so."""

from __future__ import annotations

from contextlib import suppress

import pytest

import fusee
from fusee import Context, Engine, workflow
from tests.support.aio import in_loop


async def charge() -> None: ...


@fusee.step(read_only=True)
async def price() -> None: ...


@workflow
async def order(ctx: Context, does: str) -> None:
    await ctx.step(price)
    if does in ("charge", "complete", "continue"):
        await ctx.step(charge)
    if does == "many":
        for number in range(7):
            await ctx.step(f"s{number}", charge)
    if does in ("early", "late"):
        await ctx.step("first", charge)
        for _ in range(600):
            await ctx.step(price)
    if does == "late":
        await ctx.step(charge)
    if does == "continue":
        return ctx.continue_as_new("read")
    if does == "complete":
        return None
    raise ValueError("a typo")


async def warnings_of_a_second_start(does: str, caplog: pytest.LogCaptureFixture) -> list[str]:
    async with Engine.open(":memory:", workflows=[order]) as engine:
        with suppress(fusee.WorkflowFailed):
            await engine.run(order, "o", does)
        with pytest.raises(fusee.AlreadyFinished):
            await engine.options(reuse="reject").start(order, "o", "complete")
        assert caplog.messages == []
        again = engine.options(reuse="allow") if does == "complete" else engine
        await again.options(on_conflict="use_existing").run(order, "o", "complete")
    return caplog.messages


@pytest.mark.parametrize(
    ("does", "words"),
    [
        ("charge", "The previous run, o/1, ended as failed after calling step 'charge'. "),
        ("many", "step 's3', step 's4' and 2 more. "),
        ("early", "The previous run, o/1, ended as failed and may have had effects. "),
        ("late", "ended as failed after calling step 'charge', and possibly others. "),
        ("continue", "The previous run, o/2, ended as failed and may have had effects. "),
    ],
)
@in_loop
async def test_a_start_after_a_failed_run_with_effects_is_warned_of(
    does: str, words: str, caplog: pytest.LogCaptureFixture
) -> None:
    (warning,) = await warnings_of_a_second_start(does, caplog)

    assert words in warning
    assert "reuse='reject'" in warning


@pytest.mark.parametrize("does", ["read", "complete"])
@in_loop
async def test_a_run_that_completed_or_only_read_causes_no_warning(
    does: str, caplog: pytest.LogCaptureFixture
) -> None:
    assert await warnings_of_a_second_start(does, caplog) == []
