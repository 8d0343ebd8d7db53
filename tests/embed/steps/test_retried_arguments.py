"""Every attempt gets the original arguments, although the first gets no copy of its own (PV-3)."""

import functools
from dataclasses import dataclass
from typing import Annotated

import msgspec
import pydantic
import pytest

from fusee import Context, Engine, Retry, workflow
from fusee.values.codec.signature import step_signature
from tests.support.aio import in_loop

RETRY = Retry(attempts=3, initial=0.001)
seen = []


class Line(pydantic.BaseModel, frozen=True):
    sku: str


class Order(pydantic.BaseModel):
    lines: list[Line]
    note: str = ""


@dataclass
class Tagged:
    tags: set[int]


def spoil(*values):
    seen.append(repr(values))
    for value in values:
        if isinstance(value, list):
            value[0].append(object)
            seen[-1] += repr(value)  # This shows whether its items are one object.
        elif isinstance(value, Order):
            value.lines.clear()
            value.note = None
        elif isinstance(value, Tagged):
            value.tags.clear()
    if len(seen) < RETRY.attempts:
        raise OSError("try again")


def with_client(function):
    @functools.wraps(function)
    async def call(*args, **kwargs):
        return await function("client", *args, **kwargs)

    return call


async def model(order: Order, count=0) -> None:
    spoil(order, count)


def in_thread(*rest: list[list[int]], **named: Order) -> None:
    spoil(*rest, *named, *named.values())


async def not_simple(order: Order, tagged: Tagged) -> None:
    spoil(order, tagged)


async def constrained(counts: dict[Annotated[str, msgspec.Meta(min_length=1)], int]) -> None:
    spoil(counts)


async def untyped(rows=None) -> None:
    spoil(rows)


@with_client
async def decorated(client: str, order: Order) -> None:
    spoil(client, order)


ORDER, ROWS = Order(lines=[Line(sku="tea")]), [[1]] * 2
CALLS = {
    "positional": (model, (ORDER, 2), {}),
    "keywords": (model, (), {"count": 2, "order": ORDER}),
    "variadic": (in_thread, (ROWS, ROWS), {"b": ORDER, "a": ORDER}),
    "not simple": (not_simple, (ORDER, Tagged({1})), {}),
    "untyped": (untyped, (ROWS,), {}),
    "unchecked key": (constrained, ({"": 1},), {}),
    "none": (untyped, (), {}),
    "decorated": (decorated, (ORDER,), {}),
}
MARKS = {
    "unchecked key": pytest.mark.since_level(3, "an argument is copied without being read back"),
    "decorated": pytest.mark.since_level(3, "a decorator may supply an argument"),
}


@workflow
async def calls(ctx: Context, name: str) -> None:
    function, args, kwargs = CALLS[name]
    await ctx.options(retry=RETRY).step(function, *args, **kwargs)


@pytest.mark.parametrize("name", [pytest.param(one, marks=MARKS.get(one, ())) for one in CALLS])
@in_loop
async def test_no_attempt_sees_what_an_earlier_one_has_changed(name):
    seen.clear()
    before = repr(CALLS[name])

    async with Engine.open(":memory:", workflows=[calls]) as engine:
        await engine.run(calls, "a", name)

    assert seen == seen[:1] * RETRY.attempts
    assert repr(CALLS[name]) == before


def test_only_the_first_attempt_gets_the_copy_of_the_call():
    signature = step_signature(model)
    _, args, kwargs = signature.snapshot_call((ORDER,), {}, is_retried=True)

    first, second = (signature.copy_call(args, kwargs)[0][0] for _ in range(2))

    assert first is args[0]
    assert second is not first


@pytest.mark.parametrize("is_retried", [True, False])
def test_a_forced_change_of_a_frozen_model_reaches_no_later_attempt(is_retried):
    signature = step_signature(model)
    _, args, kwargs = signature.snapshot_call((ORDER.model_copy(deep=True),), {}, is_retried)

    object.__setattr__(signature.copy_call(args, kwargs)[0][0].lines[0], "sku", "jam")

    assert signature.copy_call(args, kwargs) == ((ORDER,), {})
