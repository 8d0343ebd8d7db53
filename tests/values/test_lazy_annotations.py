"""Annotations are evaluated when they are read (PEP 649).

This file must not import `annotations` from `__future__`, which would turn them into strings.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from fusee import Engine, workflow
from fusee.base.errors import EncodeError
from fusee.values.codec.signature import CallSignature
from tests.support.aio import in_loop

if TYPE_CHECKING:
    from decimal import Decimal

    from fusee import Context


def test_the_context_may_be_imported_only_for_type_checkers() -> None:
    @workflow
    async def count(ctx: Context, number: int) -> int:
        return number

    codec = count.signature.result_codec
    assert codec.decode(codec.encode(3)) == 3


def test_a_parameter_type_that_only_type_checkers_know_is_refused_by_name() -> None:
    @workflow
    async def charge(ctx: Context, amount: Decimal) -> None: ...

    with pytest.raises(EncodeError, match="annotation 'Decimal' of parameter 'amount' cannot be"):
        Engine.open(":memory:", workflows=[charge])


@in_loop
async def test_a_class_may_be_defined_below_a_workflow() -> None:
    @workflow
    async def echo(ctx: Context, order: Order) -> Order:
        return order

    @dataclass
    class Order:
        number: int

    async with Engine.open(":memory:", workflows=[echo]) as engine:
        assert await engine.run(echo, "run", Order(1)) == Order(1)


def test_a_class_may_name_itself_and_be_defined_below_a_step() -> None:
    async def first() -> Order:
        return Order(1, Order(2))

    @dataclass
    class Order:
        number: int
        following: Order | None = None

    codec = CallSignature(first, skip_first=False).result_codec
    assert codec.decode(codec.encode(Order(1, Order(2)))) == Order(1, Order(2))
