"""An interrupted step gets its recorded arguments and `deps`, although a replay builds others."""

import copy
from collections import deque
from dataclasses import make_dataclass
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, Literal
from uuid import UUID, uuid4

import pytest
from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    Field,
    PlainSerializer,
    RootModel,
    SecretStr,
)

from fusee.integrations.pydantic_ai.deps import ALWAYS_SHARED, describe
from fusee.integrations.pydantic_ai.inputs import restore_arguments, to_data
from fusee.integrations.pydantic_ai.restore import Restorer


class Item(BaseModel, frozen=True):
    name: str
    cents: Annotated[int, AfterValidator(lambda dollars: dollars * 100)] = 1


class Row(BaseModel):
    name: str
    id: UUID = Field(default_factory=uuid4)
    _key: str = ""


class Event(BaseModel):
    id: Annotated[UUID, PlainSerializer(lambda value: value.hex)] = Field(default_factory=uuid4)
    ref: Annotated[
        UUID, PlainSerializer(lambda value: f"ref-{value}"), BeforeValidator(lambda text: text[4:])
    ] = Field(default_factory=uuid4)


class Card(BaseModel):
    kind: Literal["card"] = "card"


class Cash(BaseModel):
    kind: Literal["cash"] = "cash"


def rows(names):
    made = [Row(name=name) for name in names]
    for row in made:
        row._key = row.name
    return made


def restored_field(annotation, first, current):
    def dump(value):
        return describe(value, "deps", ALWAYS_SHARED, {}, for_journal=True)

    deps, restorer = make_dataclass("Deps", [("x", annotation)]), Restorer(dump, ALWAYS_SHARED)
    restored = restorer.restore(deps(copy.deepcopy(current)), dump(deps(first)), "deps")
    return restored.x, restorer.missed


A, B = Item(name="a", cents=2), Item(name="b", cents=3)


@pytest.mark.parametrize(
    ("annotation", "one", "other"),
    [
        (dict[str, Any], {"price": 10}, {"price": 20, "new": 1}),
        (dict[str, Any], {"price": Decimal(10)}, {"price": Decimal(20), "new": True}),
        (dict[int, Item], {1: A}, {1: B, 2: A}),
        (dict[date, list[Item]], {date(2030, 1, 1): [A]}, {}),
        (list[Item], [A], [B, A]),
        (list[Item], [], [A, A]),
        (list[str], ["a", "a"], ["b"]),
        (tuple[Item, ...], (A,), (Item(name="a"), B)),
        (set[Item], {Item(name="a", cents=0)}, set()),
        (deque[int], deque([1]), deque([2, 3])),
        (Item | None, A, None),
        (Card | Cash, Card(), Cash()),
        (list[Row], rows("ab"), rows("ba")),
    ],
)
def test_a_field_of_deps_gets_its_recorded_value(annotation, one, other):
    assert restored_field(annotation, one, other) == (one, [])
    assert restored_field(annotation, other, one) == (other, [])


@pytest.mark.parametrize(
    ("annotation", "first", "current", "expected", "path"),
    [
        (Any, [A, B], [A], [A, B], "deps.x[]"),
        (list[Item], [{"title": "a"}], [], [], "deps.x"),
        (Any, "eur", None, "eur", "deps.x"),
        (Any, Decimal(1), None, "1", "deps.x"),
        (dict[str, Any], {"a": ["b"]}, {}, {"a": ["b"]}, "deps.x.a"),
        (dict[str, Any], {"a": SecretStr("a"), "b": 1}, {"b": 2}, {"b": 1}, "deps.x.a"),
    ],
)
def test_a_part_whose_class_is_unknown_is_named(annotation, first, current, expected, path):
    assert restored_field(annotation, first, current) == (expected, [path])


@pytest.mark.parametrize(
    ("annotation", "first", "current"),
    [
        (list[Row], rows("ab"), rows("ac")),
        (list[SecretStr], [SecretStr("b")], [SecretStr("a"), SecretStr("b")]),
    ],
)
def test_no_item_gets_the_secret_of_another(annotation, first, current):
    assert restored_field(annotation, first, current) == (current, ["deps.x"])


@pytest.mark.parametrize(
    "make", [lambda: rows("aab"), Event, lambda: RootModel[dict[str, UUID]]({"id": uuid4()})]
)
def test_an_argument_gets_its_recorded_random_defaults(make):
    first, current = {"x": make()}, {"x": make()}

    assert restore_arguments(current, to_data(first), None) == []
    assert current == first


def test_a_field_whose_serializer_loses_data_is_named():
    class Masked(BaseModel):
        card: Annotated[str, PlainSerializer(lambda value: value[-2:])]

    current = {"x": Masked(card="5678")}

    assert restore_arguments(current, to_data({"x": Masked(card="1234")}), None) == ["x.card"]
    assert current["x"].card == "5678"


def test_a_missing_item_gets_the_default_of_a_new_field():
    assert restored_field(list[Item], [{"name": "a"}], []) == ([Item(name="a")], [])
