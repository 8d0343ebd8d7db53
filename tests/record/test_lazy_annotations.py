"""From Python 3.14 on, annotations are evaluated when they are read (PEP 649).

This file must not import `annotations` from `__future__`, which would turn them into strings.
"""

import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from fusee import workflow
from fusee.base.errors import EncodeError
from fusee.record.signature import CallSignature

if TYPE_CHECKING:
    from decimal import Decimal

    from fusee import Context

pytestmark = pytest.mark.skipif(sys.version_info < (3, 14), reason="annotations are not lazy")


def test_the_context_may_be_imported_only_for_type_checkers() -> None:
    @workflow
    async def count(ctx: Context, number: int) -> int:
        return number

    codec = count.signature.result_codec
    assert codec.decode(codec.encode(3)) == 3


def test_a_parameter_type_that_only_type_checkers_know_is_refused_by_name() -> None:
    async def charge(ctx: Context, amount: Decimal) -> None: ...

    with pytest.raises(EncodeError, match="annotation 'Decimal' of parameter 'amount' cannot be"):
        workflow(charge)


def test_a_class_may_name_itself_and_be_defined_below_a_step() -> None:
    async def first() -> Order:  # noqa: F821
        return Order(1, Order(2))

    @dataclass
    class Order:
        number: int
        following: Order | None = None  # noqa: F821

    codec = CallSignature(first, skip_first=False).result_codec
    assert codec.decode(codec.encode(Order(1, Order(2)))) == Order(1, Order(2))
