"""Snapshots give the same bytes, values and refusals as the general path.

Each seed makes a random annotation and values for it, some of which are spoiled.
"""

import dataclasses
import operator
import re
from collections.abc import Hashable
from contextlib import suppress
from datetime import datetime
from itertools import chain
from typing import Annotated, Any, Literal

import attrs
import pydantic
import pytest

from fusee.base.errors import DecodeError, EncodeError
from fusee.base.run_rules import call_at_level
from fusee.values.codec import model_snapshots, pydantic_models, scalars, snapshots, source
from fusee.values.codec.exact import EXACT_MARK
from fusee.values.codec.payload import clear_codec_cache, codec_for
from fusee.values.codec.plan import JsonSource
from fusee.values.codec.pydantic_models import PydanticPlan
from fusee.values.codec.signature import step_signature
from tests.values.random_values import (
    BERLIN,
    LEAVES,
    NOON,
    SPOILED,
    State,
    mutable_parts,
    random_case,
    shown,
)

SEEDS = range(120)


@pytest.fixture(autouse=True)
def _new_codecs():
    clear_codec_cache()
    yield
    clear_codec_cache()


def outcome(function, value):
    try:
        result = function(value)
    except (EncodeError, DecodeError) as error:
        # Pydantic names a member of a union after its validator, of which there are two builds.
        return "refused", re.sub(r"function-after\[.*?_BlankModel\]", "Model", str(error))
    return shown(result), mutable_parts(result).keys().isdisjoint(mutable_parts(value))


def outcomes(annotation, values):
    def step(value):
        pass

    step.__annotations__ = {"value": annotation}
    clear_codec_cache()
    try:
        codec = codec_for(annotation, where="value")
    except EncodeError:
        return []
    signature = step_signature(step)

    def second_attempt(value):
        _, *call = signature.snapshot_call((value,), {}, is_retried=True)
        signature.copy_call(*call)
        return signature.copy_call(*call)

    functions = [
        second_attempt,
        codec.roundtrip,
        lambda value: codec.decode(codec.encode(value)),
        lambda value: signature.snapshot_call((value,), {}),
        lambda value: signature.snapshot_call((value,), {}, False, False)[0],  # As a replay does.
        lambda value: call_at_level(2, codec.encode, value),
    ]
    return [outcome(function, value) for value in values for function in functions]


def compare(seed, in_model, **config):
    """Return the outcomes of one seed's values on the fast path and on the general path."""
    annotation, values = random_case(seed, in_model, **config)
    fast = outcomes(annotation, values)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(snapshots.Snapshotter, "take", lambda *args: None)
        patch.setattr(pydantic_models, "analyse", lambda *args, **kwargs: None)
        general = outcomes(annotation, values)
    clear_codec_cache()
    return fast, general


@pytest.mark.parametrize("in_model", [True, False], ids=["pydantic", "plain"])
def test_both_paths_give_the_same_bytes_values_and_refusals(in_model):
    for seed in SEEDS:
        fast, general = compare(seed, in_model)
        assert fast == general, f"seed {seed}"


@pytest.mark.slow
def test_both_paths_agree_on_frozen_models():
    for seed in SEEDS:
        fast, general = compare(seed, True, frozen=True)
        assert fast == general, f"seed {seed}"


def test_a_tagged_model_that_is_parsed_once_equals_one_that_is_lifted():
    compared = 0
    for seed in SEEDS:
        annotation, values = random_case(seed, True)
        for value in values:
            with suppress(EncodeError):
                codec = codec_for(annotation, where="value")
                data = codec.encode(value)
                if isinstance(codec.plan, PydanticPlan) and data.startswith(EXACT_MARK):
                    compared += 1
                    lifted = codec.decode_from(JsonSource.PAYLOAD, data)
                    assert shown(codec.decode(data)) == shown(lifted), f"seed {seed}"
    assert compared > 100


@pytest.mark.parametrize("in_model", [True, False], ids=["pydantic", "plain"])
def test_a_snapshot_without_a_copy_leaves_the_value_alone(in_model):
    def state(value):
        return shown(value), mutable_parts(value).keys()

    taken = 0
    for seed in SEEDS:
        annotation, values = random_case(seed, in_model)
        for value in values:
            with suppress(EncodeError):
                snapshot = codec_for(annotation, where="value").snapshot
                if copied := snapshot(value):
                    taken, before = taken + 1, state(value)
                    assert snapshot(value, False)[0] == copied[0], f"seed {seed}"
                    assert state(value) == before, f"seed {seed}"
    assert taken > 100


def keep_the_zone(self, moment):
    return moment, moment, None


@pytest.mark.parametrize(
    ("in_model", "target", "name", "bug"),
    [
        (True, model_snapshots._Datetimes, "triple", keep_the_zone),
        (True, model_snapshots, "_steps", lambda part, key: [f"item, plain, _ = {part.triple}"]),
        (False, snapshots, "IS_FLOAT", "type(item) is float"),
        (False, source, "copy_list", lambda value, depth: value),
        (False, scalars, "is_detached", lambda value: False),
    ],
    ids=["zone", "nested patch", "NaN", "shared list", "enum member"],
)
def test_the_comparison_finds_a_deliberate_bug(monkeypatch, in_model, target, name, bug):
    monkeypatch.setattr(target, name, bug)
    assert any(operator.ne(*compare(seed, in_model)) for seed in range(2000))


class Said(pydantic.BaseModel):
    kind: Literal["said"] = "said"
    text: str = pydantic.Field(min_length=1)
    at: datetime = NOON
    cost: float = 0
    labels: set[str] = set()
    span: tuple[int, datetime] = (0, NOON)

    @pydantic.field_validator("text")
    @classmethod
    def exclaim(cls, text):
        return text + "!"


class Called(pydantic.BaseModel):
    kind: Literal[State.NEW] = State.NEW
    arguments: dict[str, Any] = pydantic.Field(default_factory=dict)
    parts: list[Annotated["Said | Called", pydantic.Field(discriminator="kind")]] = []


@dataclasses.dataclass(frozen=True)
class Tree:
    state: State
    at: datetime | None
    children: "list[Tree]"


SAID = Said(text="a", at=NOON.astimezone(BERLIN), labels={"b", "a"})
CALLED = Called(arguments={"a": [1.5]}, parts=[SAID, Called()])


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Called, CALLED),
        (list[Said | Called], [SAID, CALLED]),
        (dict[str, Said | None], {"a": SAID, "b": None}),
        (Tree, Tree(State.NEW, NOON, [Tree(State.PAID, None, [])])),
        (dict, {"a": [{"b": 1.5}]}),
    ],
)
def test_common_values_have_a_snapshot_that_equals_their_decoding(annotation, value):
    codec = codec_for(annotation, where="value")
    data, copied = codec.snapshot(value)
    assert copied == value
    assert shown(copied) == shown(codec.decode(data))


def test_attrs_fields_in_another_order_take_the_general_path():
    cls = attrs.make_class("Pair", {name: attrs.field(type=int) for name in "ab"})
    codec, value = codec_for(cls, where="value"), cls(1, 2)
    assert codec.snapshot(value) == (b'{"a":1,"b":2}', value)
    value.a = vars(value).pop("a")
    assert codec.snapshot(value) is None


def test_a_part_that_occurs_twice_without_annotation_stays_one_object():
    part = []
    _, (copied,), _ = step_signature(lambda value: None).snapshot_call(([part, part],), {})
    assert copied[0] is copied[1] is not part


ROW = {"sku": "a", "count": 1, "price": 0.5, "note": None}
LONG_LISTS = {
    "rows": lambda item: [*[ROW] * 20, ROW | {"price": item}],
    "first row": lambda item: [ROW | {"price": item}, *[ROW] * 20],
    "wider row": lambda item: [*[ROW] * 20, ROW | {"more": item}],
    "no row": lambda item: [*[ROW] * 20, item],
    "key": lambda item: [*[ROW] * 20, {item if isinstance(item, Hashable) else 1: "a"}],
    "numbers": lambda item: [*[0.5] * 20, item],
    "texts": lambda item: [*["a"] * 20, item],
}


@pytest.mark.parametrize("annotation", [Any, list, list[dict]])
@pytest.mark.parametrize("make", LONG_LISTS.values(), ids=LONG_LISTS)
def test_both_paths_agree_on_long_lists(annotation, make):
    items = [*SPOILED, *chain(*LEAVES.values()), 10**400, 10**1001, 1.7e308, [1], {"a": [1]}]
    values = [make(item) for item in items]
    fast = outcomes(annotation, values)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(snapshots.Snapshotter, "take", lambda *args: None)
        assert fast == outcomes(annotation, values)


@pytest.mark.parametrize("annotation", [Any, list, list[dict]])
def test_the_check_by_columns_finds_a_key_that_a_dict_has_lost_or_gained(annotation):
    """It relies on how CPython stores keys, which depends on a dict's past."""
    shrunk, grown = ROW | {1: "a"}, vars(type("Row", (), {})())
    del shrunk[1]
    grown |= ROW | {State.NEW: "a"}
    values = [[*[ROW] * 20, row] for row in (shrunk, grown, {})]
    fast = outcomes(annotation, values)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(snapshots.Snapshotter, "take", lambda *args: None)
        assert fast == outcomes(annotation, values)


def test_a_long_list_of_rows_is_checked_by_columns():
    assert source._copy_rows([ROW] * 20) == [ROW] * 20
    assert source._copy_rows([ROW, {State.NEW: "a"}]) is source._copy_rows([ROW, {1: "a"}]) is None
