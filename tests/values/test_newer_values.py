"""`frozendict`, sentinels and `TypedDict(extra_items=...)` come back as they were stored."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, NotRequired, ReadOnly, TypedDict
from zoneinfo import ZoneInfo

import pydantic
import pytest

from fusee import DecodeError, EncodeError
from fusee.base.run_rules import call_at_level
from fusee.values.codec.exact import plain_payload
from fusee.values.codec.payload import codec_for
from fusee.values.codec.plan import JsonSource
from fusee.values.failure.encode import decode_failure, encode_failure

MISSING, SKIPPED = sentinel("MISSING"), sentinel("SKIPPED")
NOON = datetime(2027, 3, 1, 12, tzinfo=ZoneInfo("Europe/Berlin"))
Size = enum.IntEnum("Size", "SMALL LARGE")


@dataclass(frozen=True)
class Prices:
    by_item: frozendict[str, Decimal]
    limit: int | MISSING | None = MISSING


class Counts[T](TypedDict, extra_items=ReadOnly[T]):
    name: str


class Totals(Counts[Decimal]):
    note: NotRequired[str]


class Tree(TypedDict, extra_items="Tree"):
    pass


class Closed(TypedDict, closed=True):
    other: int


class Loose(TypedDict, extra_items=Any):
    pass


class Model(pydantic.BaseModel):
    anything: Any = None


def codec(annotation, **options):
    return codec_for(annotation, where="the value", **options)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (frozendict, frozendict({1: (2,)})),
        (frozendict[int, datetime], frozendict({1: NOON})),
        (frozendict[Size, int] | None, frozendict({Size.LARGE: 1})),
        (frozendict[str, Model], frozendict(a=Model())),
        (set[frozendict[str, int]], {frozendict(a=1)}),
        (Prices, Prices(frozendict(tea=Decimal("3.10")))),
        (Any, frozendict()),
        (Any, [frozendict(b=frozendict(a=NOON)), frozendict({(1,): 2})]),
        (Any, {frozendict(a=1): MISSING}),
        (Any, frozendict({"$fusee": ["exact", 1, {}]})),
        (Model, Model(anything=frozendict(a=NOON))),
        (MISSING, MISSING),
        (list[int | MISSING | SKIPPED | Prices | None], [1, SKIPPED, None, MISSING]),
        (Counts[int], {"tea": 3, "name": "a"}),
        (Totals, {"name": "a", "tea": Decimal("3.10"), "note": "b"}),
        (Tree, {"a": {"b": {}}}),
        (Closed | Counts[int], {"name": "a", "other": 1}),
        (Loose, {"$fusee": ["exact", 1, {}]}),
    ],
    ids=str,
)
def test_a_value_comes_back_equal_and_of_its_type(annotation, value):
    payload, copy = codec(annotation).roundtrip(value)

    assert repr(copy) == repr(codec(annotation).decode(payload)) == repr(value)
    assert repr(codec(annotation).review(copy, payload, is_own=True)) == repr(value)


def test_a_frozendict_in_a_model_keeps_what_its_values_need():
    try:
        model = pydantic.create_model("Hours", it=(frozendict[str, datetime], ...))
    except pydantic.PydanticSchemaGenerationError:
        pytest.skip("this release of pydantic lacks frozendict")

    assert repr(codec(model).roundtrip(model(it={"a": NOON}))[1].it) == repr(frozendict(a=NOON))


def test_the_annotation_decides_between_a_dict_and_a_frozendict():
    assert type(codec(Mapping[str, int]).roundtrip(frozendict(a=1))[1]) is dict
    assert type(codec(frozendict[str, int], is_result=True).roundtrip({"a": 1})[1]) is frozendict
    with pytest.raises(EncodeError, match="expected frozendict"):
        codec(frozendict[str, int]).roundtrip({"a": 1})


@pytest.mark.parametrize(
    ("annotation", "value", "message"),
    [
        (Any, sentinel("LOCAL"), "cannot be found by its name"),
        (int | MISSING, SKIPPED, "expected int | MISSING"),
        (Counts[int], {"name": "a", "tea": "3"}, r"expected int, got str \(at \['tea'\]\)"),
        (Counts[int], {"name": "a", 1: 3}, "is not a str"),
        (Closed, {"other": 1, "tea": 3}, "does not declare the key"),
    ],
)
def test_a_value_that_would_not_come_back_is_refused(annotation, value, message):
    with pytest.raises(EncodeError, match=message):
        codec(annotation).encode(value)


def test_a_sentinel_is_null_for_others_but_never_none_for_a_changed_annotation():
    payload = codec(int | MISSING).encode(MISSING)

    assert plain_payload(payload) == b"null"
    with pytest.raises(DecodeError):
        codec(int | None).decode_stored(payload)


def test_an_operator_may_give_extra_items():
    assert codec(Counts[int]).decode_from(JsonSource.OPERATOR, b'{"name":"a","tea":3}')["tea"] == 3


@pytest.mark.parametrize(
    ("annotation", "value"),
    [(Any, frozendict()), (Any, MISSING), (MISSING, MISSING), (Counts[int], {"name": "", "a": 1})],
)
def test_an_earlier_level_still_refuses_them(annotation, value):
    with pytest.raises(EncodeError):
        call_at_level(9 - 1, codec(annotation).encode, value)


def test_an_error_keeps_a_frozendict_without_its_credentials():
    error = LookupError()
    error.headers = frozendict(Authorization="Bearer 0123456789abcdef", Accept="*/*")

    assert repr(decode_failure(encode_failure(error)).headers) == repr(frozendict(Accept="*/*"))
