"""A workflow's annotations may name classes that are defined below it."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from fusee import Context, EncodeError, Engine, workflow
from tests.support.aio import in_loop


@dataclass
class Basket:
    orders: list[Order]


@workflow
async def first(ctx: Context, basket: Basket) -> int:
    return basket.orders[0].number


@workflow
async def echo(ctx: Context, order: Order) -> Order:
    return await ctx.step(lambda: order)


@dataclass
class Order:
    number: int


@in_loop
async def test_a_class_below_the_workflow_is_found_when_the_engine_opens():
    async with Engine.open(":memory:", workflows=[first, echo]) as engine:
        assert await engine.run(echo, "echo", Order(1)) == Order(1)
        assert await engine.run(first, "first", Basket([Order(2)])) == 2


def test_a_name_that_is_never_defined_is_refused_when_the_engine_opens():
    @workflow
    async def charge(ctx: Context, amount: Missing) -> None: ...  # noqa: F821

    with pytest.raises(EncodeError, match="annotation 'Missing' of parameter 'amount'"):
        Engine.open(":memory:", workflows=[charge])


def test_a_type_that_cannot_be_stored_is_refused_by_the_decorator():
    async def charge(ctx: Context, amount: complex) -> None: ...

    with pytest.raises(EncodeError, match="complex cannot be stored"):
        workflow(charge)
