"""The types that applications ordinarily write are accepted, also as string annotations."""

from __future__ import annotations

from abc import ABC
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Any, Generic, Literal, NotRequired, Required, TypedDict, TypeVar

import msgspec
import pydantic
import pytest
import typing_extensions
from pydantic import AliasChoices, AliasPath, BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from fusee.base.errors import DecodeError, EncodeError
from fusee.values.codec.payload import codec_for
from tests.support.payload_classes import Colour, Employee, Person, Point, Point3, refused
from tests.support.payload_models import (
    BEFORE_SUMMER,
    Approved,
    Box,
    Decision,
    Patch,
    Rejected,
    kept,
)

# ---------------------------------------------------------------- unions


@dataclass
class Number:
    op: Literal["number"]
    value: int


@dataclass
class Sum:
    op: Literal["sum"]
    value: list[Number | Sum]


class Said(TypedDict):
    role: Literal["user", "system"]
    text: str


class Answered(TypedDict):
    role: Literal["assistant"]
    text: str


class Red(msgspec.Struct):
    colour: Literal[Colour.RED]


class Blue(msgspec.Struct):
    colour: Literal[Colour.BLUE]


class Small(BaseModel):
    size: int


class Large(BaseModel):
    size: int


def size_class(value):
    return "large" if (value["size"] if isinstance(value, dict) else value.size) > 9 else "small"


BySize = Annotated[
    Annotated[Small, pydantic.Tag("small")] | Annotated[Large, pydantic.Tag("large")],
    pydantic.Discriminator(size_class),
]


@pytest.mark.parametrize(
    ("annotation", "values"),
    [
        (Decision, [Approved(by="a"), Rejected(by="a")]),
        (Approved | Rejected | None, [Approved(by="a"), Rejected(by="a"), None]),
        (BySize | None, [Small(size=1), Large(size=10), None]),
        (Number | Sum, [Number("number", 1), Sum("sum", [Sum("sum", [Number("number", 1)])])]),
        (Said | Answered, [{"role": "user", "text": ""}, {"role": "assistant", "text": ""}]),
        (Red | Blue, [Red(Colour.RED), Blue(Colour.BLUE)]),
        (Literal["auto"] | str, ["auto", "other"]),
        (Literal["never"] | datetime, ["never", BEFORE_SUMMER]),
        (Literal["all"] | Colour, ["all", Colour.RED]),
        (Literal["a", "b"] | Literal["c"], ["a", "c"]),
    ],
)
def test_each_member_of_a_union_comes_back_as_itself(annotation, values):
    for value in values:
        kept(annotation, value)
    kept(list[annotation], values)


class Greeted(TypedDict):
    role: Literal["system"]
    text: str


@pytest.mark.parametrize(
    "annotation",
    [Said | Greeted, Small | Large, Literal["red"] | Colour, Literal[Colour.RED, "red"]],
)
def test_a_union_whose_literals_overlap_is_refused_at_once(annotation):
    with pytest.raises(EncodeError, match="ambiguous"):
        codec_for(annotation, where="value")


def test_a_value_that_its_discriminator_reads_as_another_class_is_refused():
    refused(BySize, Small(size=10), "Small")


# ---------------------------------------------------------------- typing forms


class Options(TypedDict):
    name: str
    note: Annotated[NotRequired[str], "a remark"]


class Partial(typing_extensions.TypedDict, total=False):
    name: Required[typing_extensions.ReadOnly[str]]
    parts: Iterable[Point]
    at: typing_extensions.ReadOnly[datetime]


T = TypeVar("T")
Tree = typing_extensions.TypeAliasType("Tree", "int | list[Tree]")
Pairs = typing_extensions.TypeAliasType("Pairs", list[tuple[T, T]], type_params=(T,))


class Keyed(typing_extensions.TypedDict, Generic[T]):
    value: T


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Options, {"name": "a"}),
        (Options, {"name": "a", "note": "b"}),
        (Partial, {"name": "a"}),
        (Partial, {"name": "a", "parts": [Point(1)], "at": BEFORE_SUMMER}),
        (Keyed[Point], {"value": Point(1)}),
        (typing_extensions.Literal["a"], "a"),
        (Tree, [1, [2, [3]]]),
        (Pairs[Point], [(Point(1), Point(2))]),
        (pydantic.JsonValue, {"a": [1, 1.5, None, {"$fusee": "b"}]}),
        (dict[str, pydantic.JsonValue] | None, {"a": [True]}),
        (pydantic.HttpUrl | None, pydantic.HttpUrl("https://example.com/a")),
        (list[pydantic.AwareDatetime], [BEFORE_SUMMER]),
        (pydantic.PositiveInt, 1),
    ],
)
def test_typing_forms_are_accepted(annotation, value):
    kept(annotation, value)


def test_a_required_key_is_required_although_its_annotation_is_a_string():
    refused(Partial, {}, "required key 'name'")
    refused(Options | None, {}, "required key 'name'")


# ---------------------------------------------------------------- models


class Aliases(BaseModel):
    plain: int = Field(alias="Plain")
    read: int = Field(validation_alias="Read")
    written: int = Field(serialization_alias="Written")
    path: int = Field(validation_alias=AliasPath("deep", 0))
    choice: int = Field(validation_alias=AliasChoices("one", "other"))


class Defaulted(BaseModel):
    read: int = Field(default=0, validation_alias="Read")


class Camel(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel)
    first_name: str


class ByName(BaseModel):
    model_config = ConfigDict(populate_by_name=True)
    inner: Camel = Field(alias="Inner")


class Upload(BaseModel, strict=True):
    content: bytes
    parts: dict[int, tuple[bytes, ...]] = {}
    colour: Colour = Colour.RED
    at: datetime = BEFORE_SUMMER
    source: pydantic.HttpUrl | None = None


@pytest.mark.parametrize(
    "value",
    [
        Aliases(Plain=1, Read=2, written=3, deep=[4], other=5),
        Defaulted(Read=2),
        Camel(firstName="a"),
        ByName(inner=Camel(firstName="a")),
        Upload(content=b"text"),
        Upload(content=b"\xff\x00", parts={1: (b"\x89PNG",)}, source="https://example.com"),
        Box[Upload](item=Upload(content=b"\xff")),
        Box[Box[Patch]](item=Box[Patch](item=Patch())),
        Box[pydantic.JsonValue](item={"a": [1, None]}),
        Box[Decision](item=Rejected(by="a")),
    ],
)
def test_models_are_accepted(value):
    kept(type(value), value)


def test_a_generic_model_may_be_built_without_its_type_argument():
    _, box = codec_for(Box[Patch], where="value").roundtrip(Box(item=Patch(phone="1")))

    assert box == Box(item=Patch(phone="1"))
    assert box.item.model_fields_set == {"phone"}


# ---------------------------------------------------------------- bound type variables


class Shape(ABC):  # noqa: B024
    pass


@dataclass
class Circle(Shape):
    radius: int


AnyModel = TypeVar("AnyModel", bound=BaseModel)
AnyPerson = TypeVar("AnyPerson", bound=Person)
AnyPoint = TypeVar("AnyPoint", bound="Point")
AnyShape = TypeVar("AnyShape", bound=Shape)


@dataclass
class Marker(Generic[AnyPoint]):
    at: AnyPoint


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (AnyModel, Patch(phone="1")),
        (AnyModel, Upload(content=b"\xff")),
        (list[AnyPerson], [Person(name="a"), Employee(name="b", salary=1)]),
        (AnyPoint | None, Point3(1, 2, 3)),
        (AnyShape, Circle(1)),
        (Marker, Marker(Point3(1, 2, 3))),
        (Marker[Point3], Marker(Point3(1, 2, 3))),
    ],
)
def test_a_bound_type_variable_keeps_the_subclass(annotation, value):
    kept(annotation, value)


def test_a_subclass_that_a_reader_could_not_find_is_refused():
    class Local(Person):
        pass

    refused(AnyPerson, Local(name="a"), "Local", "top level")


def test_a_payload_cannot_choose_a_class_outside_the_bound():
    data = codec_for(AnyModel, where="value").encode(Patch())

    with pytest.raises(DecodeError, match="Patch"):
        codec_for(AnyPerson, where="value").decode(data)


def test_a_type_variable_without_a_bound_is_any():
    assert codec_for(T, where="value").plan is codec_for(Any, where="value").plan
