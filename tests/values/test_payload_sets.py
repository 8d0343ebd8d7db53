"""Equal values have equal bytes, in whatever order their sets iterate."""

from collections import deque
from dataclasses import dataclass
from itertools import permutations
from typing import Annotated, Any

import pytest
from pydantic import BaseModel, Field, PlainSerializer, RootModel, create_model

from fusee.journal.changed_inputs import Callee, ChangedInputs
from fusee.journal.history import History
from fusee.record.kinds import OpKind, Started
from fusee.values.codec.payload import codec_for, register_classes

ORDERS = list(permutations((0, 64, 128)))
"""These numbers collide in a small set, so the order of insertion decides that of iteration."""


class Tag(BaseModel, frozen=True):
    n: int

    def __hash__(self):
        return self.n


class Group(BaseModel, frozen=True):
    tags: frozenset[Tag] = Field(alias="Tags")
    note: str = ""


@dataclass(frozen=True, slots=True)
class Point:
    n: int

    def __hash__(self):
        return self.n


def tags(order):
    return {Tag(n=n) for n in order}


def nested(order):
    return {frozenset(order), frozenset(order[:0]), (1, frozenset(order)), *order}


SETS = {
    "models": (set[Tag], tags),
    "dataclasses": (frozenset[Point], lambda order: frozenset(map(Point, order))),
    "tuples": (set[tuple[int, frozenset[Tag]]], lambda o: {(n, frozenset(tags(o))) for n in o}),
    "mixed": (set[Tag | int | None], lambda order: {*tags(order), *order, None}),
    "beside models": (tuple[set[Tag], set[int]], lambda order: (tags(order), set(order))),
    "containers": (dict[str, list[set[Tag] | None]], lambda order: {"a": [None, tags(order)]}),
    "deque": (deque[set[int]], lambda order: deque([set(order)])),
    "inside members": (set[Group], lambda order: {Group(Tags=tags(order))}),
    "root": (RootModel[set[Tag]], lambda order: RootModel[set[Tag]](tags(order))),
    "serializer": (Annotated[set[int], PlainSerializer(list)], set),
    "Any": (Any, set),
    "Any of models": (Any, tags),
    "Any of sets": (Any, nested),
}


@pytest.mark.parametrize(("annotation", "make"), SETS.values(), ids=SETS)
def test_the_sets_in_a_model_are_written_in_one_order(annotation, make):
    register_classes(Tag, where="a test")
    model = create_model("Holder", field=(annotation, Field(alias="Field")))
    codec = codec_for(model, where="a test")
    values = [model(Field=make(order)) for order in ORDERS]
    before = repr(values)

    (payload,) = set(map(codec.encode, values))

    assert codec.decode(payload) == values[0]
    assert repr(values) == before


def test_inputs_that_were_recorded_in_hash_order_have_not_moved():
    model = create_model("Holder", tags=(set[Tag], ...))
    codec = codec_for(model, where="a test")
    changed = ChangedInputs(History(Started("w", "1", b"", b"", 0)))
    callee, passed = Callee(OpKind.STEP, "pay"), codec.encode(model(tags=tags(ORDERS[0])))

    for position, order in enumerate(ORDERS):
        recorded = b'{"tags":[{"n":%d},{"n":%d},{"n":%d}]}' % order
        assert codec.encode(codec.decode(recorded)) == passed
        if recorded != passed:
            changed.add(callee, position, recorded, passed, is_expected=False)

    assert (changed.move, changed.reordering) == (None, None)
    assert changed.repetition(callee, len(ORDERS), passed) is None
