"""What `json` and pydantic store, Fusee stores, and it reads the same value live and on replay."""

import json
import sqlite3
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, StrEnum
from http import HTTPStatus
from math import inf, nan
from types import MappingProxyType
from typing import Annotated, Any, Literal, TypedDict
from uuid import UUID

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, create_model

from fusee.api.plain_values import without_tags
from fusee.base.errors import DecodeError, EncodeError
from fusee.base.run_rules import call_at_level
from fusee.values.codec.payload import codec_for
from fusee.values.codec.signature import CallSignature

NOON, ID = datetime(2026, 6, 1, 12), UUID(int=7)
Pair = namedtuple("Pair", "left right")


class State(StrEnum):
    PAID = "paid"


class Size(Enum):
    LARGE = 3


class DriverUUID(UUID):
    pass


class DriverTime(time):
    pass


@dataclass
class Line:
    count: int
    state: State = State.PAID


class Totals(TypedDict):
    cents: int


class Bounded(msgspec.Struct):
    count: Annotated[int, msgspec.Meta(ge=0)]
    limit: float


class Reading(BaseModel):
    at: datetime = NOON
    mean: float | None = None
    extra: Any = None


class StrictReading(Reading):
    model_config = ConfigDict(strict=True)


class Listing(BaseModel):
    sizes: dict[str, int] = Field(alias="fileSizes")


class Mixed(BaseModel):
    sizes: dict[int | str, int]


def stored(annotation, value, *, is_result=False):
    """Return the value that a workflow gets, and its plain JSON."""
    codec = codec_for(annotation, where="it", is_result=is_result)
    data, live = codec.roundtrip(value)
    assert repr(live) == repr(codec.decode(data)) == repr(codec.decode_stored(data))
    assert codec.encode(value) == data
    return live, json.loads(without_tags(data or b"null"), parse_constant=pytest.fail)


def row_of(query):
    with closing(sqlite3.connect(":memory:")) as database:
        database.row_factory = sqlite3.Row
        return database.execute(query).fetchone()


UNCHANGED = [
    *((kind, NOON) for kind in (datetime, datetime | None, Any)),
    (datetime, NOON.replace(fold=1)),
    (dict[datetime, int], {NOON: 1}),
    *((kind, nan) for kind in (float, float | None, float | str, int | float, Any)),
    (list[float | str], [inf, "Infinity", -inf, "NaN"]),
    (dict[float, int], {0.5: 1, inf: 2}),
    (Any, {"a": (nan, "NaN", {inf})}),
    (Bounded, Bounded(1, inf)),
    (Reading, Reading(mean=nan, extra=[inf, "NaN", NOON, {1: 2}])),
    (StrictReading, StrictReading(mean=-inf)),
    *((kind, {1: "a", None: NOON, (1, 2): 3, ID: 4, "$fusee": 5}) for kind in (dict, Any)),
]


@pytest.mark.parametrize(("annotation", "value"), UNCHANGED)
def test_an_ordinary_value_arrives_unchanged_and_level_6_still_refuses_it(annotation, value):
    assert repr(stored(annotation, value)[0]) == repr(value)
    with pytest.raises(EncodeError):
        call_at_level(6, stored, annotation, value)


def test_other_readers_get_the_usual_json():
    assert stored(Any, [nan, inf, -inf, NOON, {1: 2, NOON.date(): 3}])[1] == [
        *("NaN", "Infinity", "-Infinity", "2026-06-01T12:00:00"),
        {"1": 2, "2026-06-01": 3},
    ]


def test_plain_json_may_name_a_non_finite_float_and_keeps_its_other_checks():
    floats = codec_for(list[float | None], where="it")
    assert repr(floats.decode(b'["NaN","-Infinity",null]')) == "[nan, -inf, None]"
    with pytest.raises(DecodeError):
        floats.decode(b'["NaN","1.5"]')
    with pytest.raises(DecodeError, match=">= 0"):
        codec_for(Bounded, where="it").decode(b'{"count":-1,"limit":"Infinity"}')


@pytest.mark.parametrize(
    ("value", "base"),
    [
        (DriverUUID(int=7), ID),
        (DriverTime(9, 30), time(9, 30)),
        (State.PAID, "paid"),
        (HTTPStatus.OK, 200),
        (Counter([1, 1]), {1: 2}),
        (defaultdict(list, a=[1]), {"a": [1]}),
        (Pair(1, 2), (1, 2)),
    ],
)
def test_a_subclass_without_annotation_arrives_as_its_base(value, base):
    assert repr(stored(Any, [value])[0]) == repr([base])
    assert repr(stored(Reading, Reading(extra=value))[0].extra) == repr(base)


def test_a_default_that_would_lose_its_class_still_comes_from_the_code():
    signature = CallSignature(lambda ctx, state=State.PAID: None, skip_first=True)

    assert signature.check((), {}) == b""


@pytest.mark.parametrize(
    ("annotation", "value", "converted"),
    [
        (int, Decimal("10.00"), 10),
        (int | None, Decimal(10**30), 10**30),
        (int, 3.0, 3),
        (float, Decimal("3.3333333333333333"), 10 / 3),
        (float, Decimal(3), 3.0),
        (Decimal, sum([]), Decimal(0)),
        (Decimal | None, 9.9, Decimal("9.9")),
        (bool, 1, True),
        (str, ID, str(ID)),
        (str, Decimal("9.90"), "9.90"),
        (UUID, str(ID), ID),
        (datetime, "2026-06-01 12:00:00", NOON),
        (int, Size.LARGE, 3),
        (Literal["paid"], State.PAID, "paid"),
        (list[Line], (Line(Decimal(2), "paid"),), [Line(2)]),
        (list[str], {"a": 1}.keys(), ["a"]),
        (tuple[int, str], [1, "a"], (1, "a")),
        (dict[str, int], {1: 2}, {"1": 2}),
        (dict, {Decimal(1): deque([2])}, {Decimal(1): [2]}),
        (Totals, MappingProxyType({"cents": Decimal(5)}), {"cents": 5}),
        (bytes, memoryview(b"\xff"), b"\xff"),
        (Any, row_of("SELECT 1 AS a"), {"a": 1}),
        (tuple, row_of("SELECT 1 AS a"), (1,)),
    ],
)
def test_only_a_result_is_converted_to_its_annotation(annotation, value, converted):
    assert repr(stored(annotation, value, is_result=True)[0]) == repr(converted)
    with pytest.raises(EncodeError):
        stored(annotation, value)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        *((int, Decimal(text)) for text in ("10.5", "NaN", "sNaN", "1E+999999999")),
        *((float, Decimal(text)) for text in (2**63 + 1, "1E+400", "1E-400")),
        (int, inf),
        (bool, 2),
        (date, NOON),
        (bytes, "YWJj"),
        (list[str], "text"),
        (list[str], {"a": 1}),
        (set[int], [1, 1]),
        (Any, Size.LARGE),
        (dict, row_of("SELECT 1 AS a, 2 AS a")),
        *((kind, {1: "a", "1": "b"}) for kind in (Any, dict, dict[str, str])),
        (dict[float, int], {float("nan"): 1, float("nan"): 2}),
        (Listing, Listing(fileSizes={chr(0xDCE9): 1, chr(0xDCE8): 2})),
        (Mixed, Mixed(sizes={1: 1, "1": 2})),
    ],
)
def test_a_result_that_would_lose_data_is_refused(annotation, value):
    with pytest.raises(EncodeError):
        stored(annotation, value, is_result=True)


KEYS = st.text("abc$", max_size=3) | st.integers() | st.none() | st.just(State.PAID)
JSON_VALUES = st.recursive(
    KEYS | st.text() | st.booleans() | st.floats() | st.just(HTTPStatus.OK),
    lambda items: (
        st.lists(items, max_size=3)
        | st.builds(Pair, items, items)
        | st.dictionaries(KEYS, items, max_size=3)
        | st.dictionaries(KEYS, items, dict_class=OrderedDict, max_size=3)
    ),
    max_leaves=8,
)


@settings(deadline=None, max_examples=150)
@given(JSON_VALUES)
def test_what_json_writes_is_stored_without_annotation(value):
    live, plain = stored(Any, value)

    assert json.dumps(live) == json.dumps(value)
    assert plain == json.loads(json.dumps(value), parse_constant=str)


LEAVES = {
    float: st.floats(),
    datetime: st.datetimes(timezones=st.sampled_from([None, UTC])),
    timedelta: st.timedeltas(timedelta(-999), timedelta(999)),
    Decimal: st.decimals(allow_nan=False, allow_infinity=False),
    **{cls: st.from_type(cls) for cls in (int, str, date, UUID)},
}


@pytest.mark.parametrize("leaf", LEAVES)
def test_what_pydantic_writes_is_stored_with_its_annotation(leaf):
    annotation = dict[str, list[leaf | None]]
    model = create_model("Holder", held=(annotation, ...))
    usual = TypeAdapter(annotation, config=ConfigDict(ser_json_inf_nan="constants"))

    @settings(deadline=None, max_examples=25)
    @given(st.lists(LEAVES[leaf] | st.none(), max_size=3).map(lambda items: {"a": items}))
    def check(value):
        for live in (stored(annotation, value)[0], stored(model, model(held=value))[0].held):
            assert usual.dump_json(live) == usual.dump_json(value)

    check()
