"""Which differences of two inputs are only fields with defaults."""

from dataclasses import dataclass, field
from datetime import date
from typing import Any, NamedTuple, NotRequired, TypedDict

import msgspec
import pydantic
import pytest

from fusee.values.codec.changed_fields import differ_only_in_defaults
from fusee.values.codec.signature import CallSignature


@dataclass
class Address:
    country: str = "DE"


@dataclass
class Order:
    cents: int
    currency: str = "EUR"
    due: date = date(2027, 1, 1)
    tags: list[str] = field(default_factory=list)
    address: Address = field(default_factory=Address)


class Model(pydantic.BaseModel):
    cents: int
    currency: str = "EUR"


class Struct(msgspec.Struct, rename="upper", omit_defaults=True):
    cents: int
    currency: str = "EUR"


class Row(NamedTuple):
    cents: int
    currency: str = "EUR"


class Keys(TypedDict):
    cents: int
    note: NotRequired[str]


CENTS = '{"cents":1}'


@pytest.mark.parametrize(
    ("annotation", "recorded", "value", "is_harmless"),
    [
        (Order, CENTS, Order(1), True),
        (Order, CENTS, Order(2), False),
        (Order, CENTS, Order(1, "USD"), False),
        (Order, CENTS, Order(1, tags=["gift"]), False),
        (Order, CENTS, Order(1, address=Address("FR")), False),
        (Order, "{}", Order(0), False),
        (Order, '{"cents":true}', Order(1), False),
        (Order, '{"cents":1,"removed":"x"}', Order(1), True),
        (Order, '{"cents":1,"renamed":"USD"}', Order(1, "USD"), False),
        (Order | None, CENTS, Order(1), True),
        (Order | None, "null", Order(1), False),
        (list[Order], f"[{CENTS}]", [Order(1)], True),
        (list[Order], f"[{CENTS}]", [Order(1), Order(1)], False),
        (tuple[int, Order], f"[5,{CENTS}]", (5, Order(1)), True),
        (dict[str, Order], f'{{"a":{CENTS}}}', {"a": Order(1)}, True),
        (dict[str, int], '{"a":1}', {"a": 1, "b": 0}, False),
        (dict[str, int] | None, '{"a":1,"b":0}', {"a": 1}, False),
        (Model, CENTS, Model(cents=1), True),
        (Model, CENTS, Model(cents=1, currency="USD"), False),
        (Struct, '{"CENTS":1,"OLD":2}', Struct(1), True),
        (Struct, '{"CENTS":1,"CURRENCY":"USD"}', Struct(1), False),
        (Row, "[1]", Row(1), True),
        (Row, "[1]", Row(1, "USD"), False),
        (Keys, CENTS, {"cents": 1, "note": "x"}, False),
        (Any, CENTS, {"cents": 1, "coupon": None}, True),
        (Any, CENTS, {"cents": 1, "coupon": "x"}, False),
    ],
)
def test_an_annotation_says_what_is_a_field_and_its_default(
    annotation, recorded, value, is_harmless
):
    def step(order): ...

    step.__annotations__ = {"order": annotation}
    signature = CallSignature(step, skip_first=False)
    passed = signature.encode_call((value,), {})

    old = b'{"order":%b}' % recorded.encode()
    assert differ_only_in_defaults(old, passed, signature) == is_harmless


@pytest.mark.parametrize(
    ("other", "is_harmless"),
    [
        ('{"cents":1,"a":null,"b":0,"c":"","d":false,"e":[],"f":{"g":0}}', True),
        ('{"cents":1,"at":"0001-01-01T00:00:00Z"}', True),
        ('{"cents":1,"currency":"EUR"}', False),
        ('{"cents":1,"items":[0]}', False),
        ('{"cents":2}', False),
        ("[]", False),
        ("not JSON", False),
    ],
)
def test_without_types_only_empty_values_count_as_defaults(other, is_harmless):
    assert differ_only_in_defaults(CENTS.encode(), other.encode(), None) == is_harmless
    assert differ_only_in_defaults(other.encode(), CENTS.encode(), None) == is_harmless
