"""A value whose stored copy lacks an attribute, or the methods of its class, gets `lossy-value`."""

import threading
from collections import Counter, OrderedDict, defaultdict
from dataclasses import dataclass
from decimal import Decimal
from enum import StrEnum
from functools import cached_property
from pathlib import PurePosixPath
from typing import Any, NamedTuple

import attrs
import pydantic
import pytest

from fusee.values.codec import varying_defaults
from fusee.values.codec.payload import codec_for


class Cart(list):
    def total(self):
        return sum(self)


class Stock(dict):
    def __missing__(self, key):
        return 0


class Email(str):
    def __repr__(self):
        return "Email"

    def _check(self):
        return "@" in self


class Price(Decimal):
    __slots__ = ("currency",)


class Folder(PurePosixPath):
    pass


class Point(NamedTuple):
    x: int


class Status(StrEnum):
    PAID = "paid"


class Plan(StrEnum):
    FREE = "free"

    @property
    def cents(self):
        return 0


class Tracked:
    __slots__ = ("cents",)


@dataclass
class Money(Tracked):
    currency: str


@attrs.define
class Fee(Tracked):
    currency: str


@dataclass
class Derived(Tracked):
    euros: int

    def __post_init__(self):
        self.cents = self.euros * 100


@attrs.define
class Cached:
    euros: int

    @cached_property
    def cents(self):
        return self.euros * 100


class Order(pydantic.BaseModel):
    extra: Any = None
    money: Money | None = None

    @cached_property
    def total(self):
        return 5


def having(value, **attributes):
    for name, item in attributes.items():
        object.__setattr__(value, name, item)
    return value


def after_reading(value, name):
    assert getattr(value, name)
    return value


@pytest.fixture
def reported(monkeypatch):
    found = []
    monkeypatch.setattr(varying_defaults, "listeners", [lambda *both: found.append(both)])
    return found


@pytest.mark.parametrize(
    ("annotation", "value", "words"),
    [
        (Any, {"classified": Cart([1])}, "Cart is a plain list, without its member 'total'"),
        (Any, Point(1), "Point is a plain tuple, without its member 'x'; annotate its class"),
        (Any, Plan.FREE, "Plan is a plain str, without its member 'cents'"),
        (Any, Stock(), "without its member '__missing__'"),
        (dict[str, int], Stock(), "without its member '__missing__'"),
        (list[int], having(Cart(), _coupon="classified"), "without its attribute '_coupon'"),
        (Decimal, having(Price(1), currency="classified"), "without its attribute 'currency'"),
        (PurePosixPath, having(Folder("a"), owner="classified"), "without its attribute 'owner'"),
        (list[Money], [having(Money("EUR"), cents=990)], "Money lacks its attribute 'cents'"),
        (Fee, having(Fee("EUR"), cents=990), "Fee lacks its attribute 'cents'"),
        (Order, having(Order(), _coupon="classified"), "Order lacks its attribute '_coupon'"),
        (Order, Order(money=having(Money("EUR"), cents=990)), "Money lacks its attribute 'cents'"),
        (Order, Order(extra=Cart()), "without its member 'total'"),
    ],
)
def test_each_occurrence_of_a_loss_is_reported_without_data(reported, annotation, value, words):
    codec = codec_for(annotation, where="a test")

    codec.roundtrip(value)
    codec.encode(value)

    (code, text), again = reported
    assert code == ("lost-class" if "member" in words and "__" not in words else "lossy-value")
    assert again == (code, text)
    assert words in text
    assert "classified" not in text


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Any, [defaultdict(list), Counter("a"), OrderedDict(a=1), Status.PAID, Email("a@b")]),
        (list[int], Cart([1])),
        (list[int], having(Cart(), _coupon="", _lock=threading.Lock())),
        (tuple[int], Point(1)),
        (Point, Point(1)),
        (str, Plan.FREE),
        (Money, Money("EUR")),
        (Money, having(Money("EUR"), cents=0)),
        (Derived, Derived(5)),
        (Cached, after_reading(Cached(5), "cents")),
        (Order, after_reading(Order(), "total")),
        (Order, having(Order(), _lock=threading.Lock())),
    ],
)
def test_what_the_receiver_cannot_miss_is_no_loss(reported, annotation, value):
    codec_for(annotation, where="a test").roundtrip(value)

    assert reported == []
