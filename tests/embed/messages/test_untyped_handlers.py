"""A handler under a plain name gets any value, except one that its annotation does not allow."""

from __future__ import annotations

from decimal import Decimal
from typing import Any, Literal, TypedDict

import pytest

import fusee
from fusee import Context
from fusee.sdk.ops.untyped_inputs import fits
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


class Row(TypedDict):
    name: str


@fusee.workflow
async def doubling(ctx: Context) -> list[Any]:
    found: list[Any] = []

    @ctx.on_update("double")
    def on_update(number: int) -> None:
        found.append(2 * number)

    @ctx.on_signal("double")
    def on_signal(number: int) -> None:
        found.append(2 * number)

    await ctx.condition(lambda: len(found) == 3)
    return found


@pytest.mark.parametrize("kind", ["update", "signal"])
@in_loop
async def test_a_value_that_contradicts_the_annotation_is_logged_once(kind, caplog):
    async with opened(doubling, strict=False) as world:
        run = await world.engine.start(doubling, "a")
        await getattr(run, kind)("double", 1)
        await world.settle()
        assert not caplog.text

        for value in "23":
            await getattr(run, kind)("double", value)

        assert await run.result() == [2, "22", "33"]
        assert caplog.text.count(f"{kind} 'double' gets a value of the class str") == 1
        assert "[untyped-input]" in caplog.text


@pytest.mark.parametrize("kind", ["update", "signal"])
@in_loop
async def test_a_value_that_contradicts_the_annotation_is_refused_and_holds_no_run(kind):
    async with opened(doubling) as world:
        run = await world.engine.start(doubling, "a")
        await world.settle()

        with pytest.raises(
            (fusee.DecodeError, fusee.PayloadMismatch), match="gets a value of the class str"
        ):
            await getattr(run, kind)("double", "2")
        for value in 1, 2, 3:
            await getattr(run, kind)("double", value)

        assert await run.result() == [2, 4, 6]


@fusee.workflow
async def booting(ctx: Context) -> int:
    found: list[Any] = []

    @ctx.on_signal("rest")
    async def on_rest(*ignored: list[object]) -> None:
        found.append(ignored)

    @ctx.on_signal("default")
    def on_default(reason: str = None) -> None:  # noqa: RUF013
        found.append(reason)

    @ctx.on_signal("keyword")
    def on_keyword(*, count: int = 1) -> None:
        found.append(count)

    await ctx.condition(lambda: found)
    return len(found)


@pytest.mark.parametrize(
    ("name", "value", "warns"),
    [("rest", None, False), ("default", None, False), ("keyword", "a", False), ("rest", 1, True)],
)
@in_loop
async def test_a_handler_that_needs_no_value_takes_a_signal_without_one(name, value, warns, caplog):
    async with opened(booting, strict=False) as world:
        run = await world.engine.start(booting, "a")
        await run.signal(name, value)

        assert await run.result() == 1
        assert ("[untyped-input]" in caplog.text) == warns


@pytest.mark.parametrize(
    ("annotation", "value", "expected"),
    [
        (float, 1, True),
        (int | None, None, True),
        (list[str], ["a"], True),
        (Row, {"name": "a"}, True),
        (Literal["a"], "a", True),
        (Any, 1, True),
        (bool, "false", False),
        (Decimal | None, "1.5", False),
        (set[str], ["a"], False),
    ],
)
def test_only_a_certain_contradiction_counts(annotation, value, expected):
    assert fits(value, annotation) == expected
