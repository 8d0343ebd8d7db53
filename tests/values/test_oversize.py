"""A result that is far over its limit is refused without being encoded (PV-12)."""

import dataclasses
from contextlib import suppress
from typing import Any, TypedDict

import msgspec
import pydantic
import pytest

from fusee.base.errors import EncodeError, PayloadTooLarge
from fusee.values.codec import oversize
from fusee.values.codec.payload import codec_for, register_classes, register_type
from tests.support.call_counts import counted_calls
from tests.values.random_values import random_case

LIMIT = 2_000


@dataclasses.dataclass(slots=True)
class Row:
    text: str


class Point(msgspec.Struct):
    text: str


class Line(pydantic.BaseModel):
    text: str


class Page(pydantic.BaseModel):
    title: str = ""
    lines: list[Line]


class Answer(TypedDict):
    status: str
    rows: list[Row] | None


class Summary(pydantic.BaseModel):
    lines: list[str] = pydantic.Field(default=[], exclude=True)


@dataclasses.dataclass
class Reference:
    lines: list[str]


TEXT = "x" * 100
register_classes(Row, where="the test")
SHAPES = {
    "text": (str, lambda n: TEXT * n),
    "rows": (Any, lambda n: [{"text": TEXT}] * n),
    "untyped objects": (Any, lambda n: {"rows": [Row(TEXT)] * n}),
    "tuples": (list[tuple[int, str]], lambda n: [(1, TEXT)] * n),
    "structs": (dict[int, Point], lambda n: dict.fromkeys(range(n), Point(TEXT))),
    "pages": (list[list[Line]], lambda n: [[Line(text=TEXT)] * 100] * (n // 100)),
    "model": (Page | None, lambda n: Page(lines=[Line(text=TEXT)] * n)),
    "typed dict": (Answer, lambda n: {"status": "ok", "rows": [Row(TEXT)] * n}),
}


@pytest.mark.parametrize("method", ["encode", "roundtrip"])
@pytest.mark.parametrize(("annotation", "make"), SHAPES.values(), ids=SHAPES)
def test_a_larger_result_takes_no_more_calls_to_refuse(annotation, make, method):
    write = getattr(codec_for(annotation, where="result", limit=LIMIT, is_result=True), method)

    def calls(value):
        refusal = pytest.raises(PayloadTooLarge, match="is more than 4000 bytes")
        with counted_calls() as counts, refusal:
            write(value)
        return counts.own.total()

    assert calls(make(500)) >= calls(make(5_000))


@pytest.mark.parametrize("in_model", [True, False], ids=["pydantic", "plain"])
def test_the_count_never_exceeds_the_size_of_the_payload(in_model):
    compared = 0
    for seed in range(120):
        annotation, values = random_case(seed, in_model)
        for value in values:
            with suppress(EncodeError):
                codec = codec_for(annotation, where="result", is_result=True)
                oversize._Count(len(codec.encode(value))).add(codec.plan, value)
                compared += 1
    assert compared > 200


def test_a_large_value_with_a_small_payload_is_stored():
    register_type(Reference, encode=lambda one: len(one.lines), decode=lambda n: Reference([]))
    lines = [TEXT] * 1_000

    for annotation, value in ((Reference, Reference(lines)), (Any, Reference(lines))):
        assert codec_for(annotation, where="result", limit=LIMIT, is_result=True).encode(value)
    plan = codec_for(Summary, where="result").plan
    assert not oversize.is_oversized(plan, LIMIT, Summary(lines=lines))


def test_an_argument_and_a_slightly_larger_result_have_their_exact_size():
    for is_result, size in ((False, 10 * LIMIT), (True, 2 * LIMIT)):
        with pytest.raises(PayloadTooLarge) as refusal:
            codec_for(str, where="value", limit=LIMIT, is_result=is_result).encode("x" * size)
        assert refusal.value.size == size + 2


def test_a_cycle_is_named_as_such():
    cycle = []
    cycle += [cycle, cycle]
    with pytest.raises(EncodeError, match="refers to itself"):
        codec_for(Any, where="result", is_result=True).encode(cycle)
