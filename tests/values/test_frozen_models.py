"""Frozen models are copied and checked like any other (PV-1)."""

from datetime import datetime
from typing import Any, Generic, TypeVar

import pydantic
import pytest

from fusee.base.errors import EncodeError
from fusee.values.codec.model_snapshots import analyse
from fusee.values.codec.payload import codec_for
from fusee.values.codec.signature import step_signature
from fusee.values.codec.source import NotSimple

T = TypeVar("T")


class Line(pydantic.BaseModel, frozen=True):
    sku: str
    quantity: int = pydantic.Field(default=1, ge=0)

    @property
    def label(self):
        return self.sku.upper()

    @pydantic.field_validator("sku")
    @classmethod
    def exclaim(cls, sku):
        return sku + "!"


class Order(pydantic.BaseModel, Generic[T], frozen=True):
    lines: tuple[T, ...]
    placed: datetime | None = None
    note: Any = None


class Thawed(Line, frozen=False):
    pass


def argument(annotation, value):
    def step(value):
        pass

    step.__annotations__ = {"value": annotation}
    return step_signature(step).snapshot_call((value,), {})[1][0]


def result(annotation, value):
    return codec_for(annotation, where="result").roundtrip(value)[1]


def test_a_result_has_new_instances_as_in_a_replay():
    line = Line(sku="tea")
    order = Order[Line](lines=(line, line))

    live = result(Order[Line], order)

    assert live == order
    assert len({*map(id, (order, live, line, *live.lines))}) == 5


def test_a_changed_copy_of_a_result_leaves_the_original_alone():
    line = Line(sku="tea")

    result(Line, line).model_copy(update={"quantity": 2})

    assert (line.quantity, line.model_fields_set) == (1, {"sku"})


@pytest.mark.parametrize("passed", [argument, result])
def test_a_frozen_model_is_copied(passed):
    line = Line(sku="tea")

    (copied,) = passed(Order[Line], Order[Line](lines=(line,))).lines

    assert copied == line
    assert vars(copied) is not vars(line)
    assert copied.model_fields_set is not line.model_fields_set


@pytest.mark.parametrize("passed", [argument, result])
def test_a_mutable_value_in_a_frozen_model_is_copied(passed):
    order = Order[Line](lines=(), note=[])

    passed(Order[Line], order).note.append(1)

    assert order.note == []


@pytest.mark.parametrize("passed", [argument, result])
@pytest.mark.parametrize("value", [Thawed(sku="tea"), Line.model_construct(sku=["tea"])])
def test_a_frozen_model_is_still_checked(passed, value):
    with pytest.raises(EncodeError):
        passed(Line, value)


@pytest.mark.parametrize("cls", [Line, Thawed])
def test_each_item_of_a_container_keeps_its_own_unset_fields(cls):
    class Basket(pydantic.BaseModel):
        listed: list[cls]
        fixed: tuple[cls, ...]
        named: dict[str, cls]

    lines = [cls(sku="tea", quantity=2), cls(sku="jam"), cls(sku="rye", quantity=3)]
    basket = Basket(listed=lines, fixed=lines, named=dict(zip("abc", lines, strict=True)))
    schema = analyse(Basket.__pydantic_core_schema__, by_alias=False)

    copy, _, patch = schema.function(True)(basket)

    assert copy == basket
    second = {"items": {"1": {"set": ["sku"]}}}
    assert patch == {"fields": dict.fromkeys(["listed", "fixed", "named"], second)}
    basket.listed.append(Order(lines=()))
    with pytest.raises(NotSimple):
        schema.function(True)(basket)
