"""What `__post_init__` has done before a value was written is not done again when it is read."""

from dataclasses import dataclass, field
from itertools import count
from threading import Lock
from typing import Annotated, Any

import attrs
import msgspec
import pytest

from fusee.base.errors import DecodeError
from fusee.base.run_rules import call_at_level
from fusee.values.codec.payload import codec_for, register_classes
from tests.support.payload_classes import refused, same

numbers = count()


@dataclass
class Price:
    """Given in euros, kept in cents."""

    amount: int
    number: int = field(init=False)

    def __post_init__(self):
        self.amount *= 100
        self.number = next(numbers)


@dataclass(frozen=True)
class Frozen:
    amount: int

    def __post_init__(self):
        object.__setattr__(self, "amount", self.amount * 100)


@attrs.define
class Fee:
    amount: int

    def __attrs_post_init__(self):
        self.amount *= 100


class Tariff(msgspec.Struct, tag=True, rename="camel"):
    base_amount: int

    def __post_init__(self):
        self.base_amount *= 100


class Row(msgspec.Struct, array_like=True, frozen=True):
    amount: int

    def __post_init__(self):
        msgspec.structs.force_setattr(self, "amount", self.amount * 100)


@dataclass
class Basket:
    prices: list[Price]
    labels: list[str] = field(default_factory=list)

    def __post_init__(self):
        self.labels.append("new")
        for price in self.prices:
            price.amount += 1


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Price, Price(3)),
        (Frozen, Frozen(3)),
        (Fee, Fee(3)),
        (Tariff, Tariff(3)),
        (Row, Row(3)),
        (list[Price | None], [Price(1), None]),
        (dict[str, Tariff], {"a": Tariff(1)}),
        (Basket, Basket([Price(1), Price(2)])),
    ],
)
def test_a_hook_changes_nothing_that_was_written(annotation, value):
    same(annotation, value)
    register_classes(annotation, where="workflow 'w'")
    same(Any, value)


def test_what_a_hook_makes_beside_the_fields_is_there_and_refers_to_them():
    @dataclass
    class Shelf:
        prices: list[Price]

        def __post_init__(self):
            self.lock = Lock()
            self.first = self.prices[0]

    _, shelf = codec_for(list[Shelf], where="x").roundtrip([Shelf([Price(1)])])

    assert not shelf[0].lock.locked()
    assert shelf[0].first is shelf[0].prices[0]

    codec = codec_for(Shelf, where="x")
    older = codec.decode(call_at_level(7, codec.encode, Shelf([Price(1)])))
    assert older.first is older.prices[0]


def test_an_index_that_the_hook_would_make_from_other_values_is_refused():
    class IndexedBasket(Basket):
        def __post_init__(self):
            super().__post_init__()
            self.by_amount = {price.amount: price for price in self.prices}

    refused(IndexedBasket, IndexedBasket([Price(1)]), "by_amount", "cached_property")


def test_a_field_that_is_not_in_an_old_record_is_what_the_hook_makes_of_its_default():
    @dataclass
    class Grown:
        amount: int
        twice: int = 0

        def __post_init__(self):
            self.twice = self.amount * 2

    assert codec_for(Grown, where="x").decode(b'{"amount":3}') == Grown(3)


def test_constraints_of_a_class_with_a_hook_are_checked():
    @dataclass
    class Sold:
        amount: Annotated[int, msgspec.Meta(gt=0)]

        def __post_init__(self):
            self.sold = True

    with pytest.raises(DecodeError, match="> 0|>= 1"):
        codec_for(Sold, where="x").decode(b'{"amount":0}')
