"""`register_type` teaches Fusee a user's own classes."""

from dataclasses import dataclass
from typing import Any

import pydantic
import pytest

import fusee
from fusee.values.codec.payload import codec_for
from tests.support.payload_classes import Point, refused
from tests.support.payload_models import BEFORE_SUMMER, Loose, kept


class Sku:
    def __init__(self, code):
        self.code = code

    def __eq__(self, other):
        return type(other) is type(self) and other.code == self.code

    def __hash__(self):
        return hash(self.code)

    def __repr__(self):
        return f"Sku({self.code!r})"


fusee.register_type(Sku, encode=lambda sku: sku.code, decode=Sku, stored_as=str)


@dataclass
class Line:
    sku: Sku | None


class Stock(pydantic.BaseModel, arbitrary_types_allowed=True):
    sku: Sku


def new_class(**converter):
    cls = type("Custom", (Sku,), {})
    fusee.register_type(cls, **{"encode": lambda it: it.code, "decode": cls, **converter})
    return cls


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Sku, Sku("a")),
        (set[Sku], {Sku("a"), Sku("b")}),
        (Line, Line(Sku("a"))),
        (Any, {"items": [Sku("a")]}),
        (Stock, Stock(sku=Sku("a"))),
        (Loose, Loose(anything=Sku("a"))),
    ],
)
def test_a_registered_class_works_wherever_a_value_stands(annotation, value):
    kept(annotation, value)


def test_an_annotated_value_is_stored_as_what_encode_returns():
    assert codec_for(Line, where="value").encode(Line(Sku("a"))) == b'{"sku":"a"}'


def test_the_stored_value_may_be_of_any_storable_type():
    for stored_as, code in ((Any, (BEFORE_SUMMER, b"\xff")), (Point, Point(1))):
        cls = new_class(stored_as=stored_as)

        assert kept(cls, cls(code)).code == code


def test_an_unknown_class_is_refused_with_the_name_of_the_hook():
    with pytest.raises(fusee.EncodeError, match=r"fusee\.register_type"):
        codec_for(type("Other", (Sku,), {}), where="value")


def test_a_subclass_is_not_covered():
    refused(Sku, type("Other", (Sku,), {})("a"), "Sku", "Other")


@pytest.mark.parametrize(
    ("converter", "words"),
    [
        ({"encode": lambda it: 1 / 0}, ["could not encode", "ZeroDivisionError"]),
        ({"decode": lambda it: 1 / 0}, ["could not decode", "ZeroDivisionError"]),
        ({"decode": str}, ["decoded a str"]),
        ({"stored_as": int}, ["wrong value", "expected int"]),
    ],
)
def test_a_faulty_converter_is_named(converter, words):
    cls = new_class(**converter)

    refused(cls, cls("a"), "converter of Custom", *words)


@pytest.mark.parametrize(
    ("cls", "decode", "words"),
    [(Sku("a"), Sku, "takes a class"), (Sku, None, "functions"), (str, str, "stores str itself")],
)
def test_a_wrong_registration_is_refused(cls, decode, words):
    with pytest.raises(TypeError, match=words):
        fusee.register_type(cls, encode=str, decode=decode)
