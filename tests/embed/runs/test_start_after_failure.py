"""By default, a start does not repeat the effects of a run that did not complete (ID-3)."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import pytest

import fusee
from fusee import AlreadyFinished, Context, Engine, WorkflowFailed, current_step, workflow
from tests.support.aio import in_loop
from tests.support.waiting import until

keys: list[str] = []


@pytest.fixture(autouse=True)
def no_charges() -> None:
    keys.clear()


async def charge() -> None:
    keys.append(current_step().key)


@fusee.step(read_only=True)
async def price() -> None: ...


@workflow
async def order(ctx: Context, does: str) -> None:
    for _ in range(600 if does == "long" else 1):
        await ctx.step(price)
    if does in ("charge", "complete", "continue", "wait"):
        await ctx.step(charge)
    if does == "wait":
        await ctx.wait_for("never")
    if does == "child":
        await ctx.child(order, "part", "complete")
    if does == "continue":
        return ctx.continue_as_new("read")
    if does == "complete":
        return None
    raise ValueError("a typo")


@workflow
async def tries_twice(ctx: Context, reuse: str | None) -> str:
    options: Any = {"reuse": reuse}
    with suppress(WorkflowFailed):
        await ctx.child(order, "o", "charge")
    try:
        await ctx.options(**options).child(order, "o", "complete")
    except AlreadyFinished as refusal:
        return str(refusal)
    return "started"


async def fail(engine: Engine, does: str) -> None:
    with pytest.raises(WorkflowFailed):
        await engine.run(order, "o", does)


@pytest.mark.parametrize(
    ("does", "words"),
    [
        ("charge", "run o/1 of this ID ended as failed after calling step 'charge',"),
        pytest.param(
            "child",
            "ended as failed after calling child 'order as part',",
            marks=pytest.mark.since_level(4, "a run has children"),
        ),
        ("long", "run o/1 of this ID ended as failed and may have had effects,"),
        ("continue", "run o/2 of this ID ended as failed and may have had effects,"),
    ],
)
@in_loop
async def test_a_start_after_a_failed_run_with_effects_is_refused(does: str, words: str) -> None:
    async with Engine.open(":memory:", workflows=[order]) as engine:
        await fail(engine, does)
        charged = list(keys)

        with pytest.raises(AlreadyFinished, match=r"run\.retry\(\)") as refused:
            await engine.start(order, "o", "complete")
        with pytest.raises(AlreadyFinished):
            await engine.signal_with_start(order, "o", "go", None, "complete")

    assert words in str(refused.value)
    assert keys == charged


@in_loop
async def test_the_refusal_after_a_termination_names_reset_which_such_a_run_accepts() -> None:
    async with Engine.open(":memory:", workflows=[order]) as engine:
        run = await engine.start(order, "o", "wait")
        await until(lambda: keys)
        await run.terminate()

        with pytest.raises(AlreadyFinished, match=r"as terminated after .* run\.reset\(\)"):
            await engine.start(order, "o", "complete")


@pytest.mark.parametrize(
    ("does", "reuse"), [("read", None), ("charge", "allow_failed_only"), ("charge", "allow")]
)
@in_loop
async def test_a_run_that_only_read_or_a_named_policy_lets_the_id_start_again(
    does: str, reuse: Any, caplog: pytest.LogCaptureFixture
) -> None:
    async with Engine.open(":memory:", workflows=[order]) as engine:
        await fail(engine, does)

        await engine.options(reuse=reuse).run(order, "o", "complete")

    assert keys[-1] == "o/2/2"
    assert caplog.messages == []


@pytest.mark.since_level(9, "a child does not repeat the effects of a failed run")
@in_loop
async def test_a_child_does_not_repeat_the_effects_of_a_failed_run_either() -> None:
    async with Engine.open(":memory:", workflows=[order, tries_twice]) as engine:
        answer = await engine.run(tries_twice, "parent", None)

    assert "ctx.options(reuse='allow_failed_only')" in answer
    assert keys == ["o/1/2"]


@in_loop
async def test_a_parent_that_names_the_policy_starts_its_failed_child_again() -> None:
    async with Engine.open(":memory:", workflows=[order, tries_twice]) as engine:
        assert await engine.run(tries_twice, "parent", "allow_failed_only") == "started"
