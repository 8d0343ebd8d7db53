"""A child starts again if a new start or a reset of its parent has left it behind (CH-11)."""

from __future__ import annotations

from typing import Any

import pytest

from fusee import AlreadyFinished, AlreadyRunning, Context, Engine, workflow
from tests.support.aio import in_loop

pytestmark = pytest.mark.since_level(9, "a parent's next run may use the IDs of its children")


async def nothing() -> None: ...


@workflow
async def track(ctx: Context) -> int:
    await ctx.step(nothing)
    return ctx.info.ordinal


@workflow
async def meeting(ctx: Context, plan: list[str], reuse: str | None = None) -> list[int]:
    """Return the ordinal that each "child" of the plan gets, or 0 if it is refused."""
    options: Any = {"reuse": reuse}
    ordinals: list[int] = []
    for index, what in enumerate(plan):
        if what == "continue":
            return ctx.continue_as_new(plan[index + 1 :], reuse)
        if what == "step":
            await ctx.step(nothing)
            continue
        try:
            ordinals.append(await ctx.options(**options).child(track, "m-track"))
        except AlreadyFinished, AlreadyRunning:
            ordinals.append(0)
    return ordinals


def opened() -> Engine:
    return Engine.open(":memory:", workflows=[meeting, track])


@pytest.mark.parametrize(
    ("parent", "reuse", "ordinals"),
    [("m", None, [2, 0]), ("m", "allow_failed_only", [0, 0]), ("stranger", None, [0, 0])],
)
@in_loop
async def test_only_the_second_run_of_the_same_parent_starts_its_child_again_and_only_once(
    parent: str, reuse: str | None, ordinals: list[int]
) -> None:
    async with opened() as engine:
        await engine.run(meeting, "m", ["child"])

        again = engine.options(reuse="allow")

        assert await again.run(meeting, parent, ["child", "child"], reuse) == ordinals


@pytest.mark.parametrize(
    ("plan", "positions", "ordinals"),
    [
        (["child"], [1], [2]),
        (["step", "child"], [2, 1, 2], [4]),
        (["child", "step", "child"], [2], [1, 0]),
        (["child", "continue", "step", "child"], [1, 1], [0]),
        (["continue", "step", "child"], [1, 1], [3]),
    ],
    ids=["dropped", "dropped by each", "kept", "of a run that continued", "after a continue"],
)
@in_loop
async def test_a_reset_starts_only_the_children_again_whose_calls_it_has_dropped(
    plan: list[str], positions: list[int], ordinals: list[int]
) -> None:
    async with opened() as engine:
        run = await engine.start(meeting, "m", plan)

        for position in positions:
            await run.result()
            run = await engine.get(meeting, "m").reset(to=position, repeat_effects=True)

        assert await run.result() == ordinals


@in_loop
async def test_a_parent_that_continues_as_new_does_not_repeat_a_child() -> None:
    async with opened() as engine:
        assert await engine.run(meeting, "m", ["child", "continue", "child"]) == [0]
