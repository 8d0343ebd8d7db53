"""A stored value keeps its meaning when a deploy renumbers an enum or moves a field (PV-10)."""

import dataclasses
import enum
from http import HTTPStatus
from typing import Any, Literal, NamedTuple

import msgspec
import pydantic
import pytest

from fusee import DecodeError
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.run_rules import RULES, call_at_level
from fusee.values.codec.exact import is_same_payload, plain_payload, without_layouts
from fusee.values.codec.payload import codec_for, register_classes

BEFORE = 9 - 1


def codec(annotation, **options):
    return codec_for(annotation, where="the value", **options)


def model(annotation, **config):
    return pydantic.create_model("Review", it=(annotation, ...), __config__=config)


def in_model(shape, **config):
    def build(cls, one, other):
        annotation, value = shape(cls, one, other)
        return (holder := model(annotation, **config)), holder(it=value)

    return build


def in_dataclass(cls, one, other):
    holder = dataclasses.make_dataclass("Review", [("it", cls), ("count", int)])
    return holder, holder(one, 2)


def under_any(cls, one, other):
    register_classes(cls, where="the test")
    return Any, [one]


SHAPES = {
    "alone": lambda cls, one, other: (cls, one),
    "optional": lambda cls, one, other: (cls | None, one),
    "list": lambda cls, one, other: (list[cls], [one, other, one]),
    "tuple": lambda cls, one, other: (tuple[int, cls], (2, one)),
    "values": lambda cls, one, other: (dict[str, cls], {"a": one}),
    "set": lambda cls, one, other: (frozenset[cls], frozenset([one])),
    "dataclass": in_dataclass,
}
KEYS = {"keys": lambda cls, one, other: (dict[cls, cls], {one: other, other: one})}


def everywhere(shapes):
    in_models = {f"{name} in a model": in_model(shape) for name, shape in shapes.items()}
    every = shapes | in_models | {"any": under_any, "nested": in_model(in_model(SHAPES["list"]))}
    return pytest.mark.parametrize("shape", every.values(), ids=every)


def deployed(shape, old, new, values):
    """Store a value of the old class. Return what the new class reads, and what it should."""
    annotation, value = shape(old, *values(old))
    payload, copy = codec(annotation).roundtrip(value)
    assert copy == value == codec(annotation).decode(payload)
    assert without_layouts(payload) == call_at_level(BEFORE, codec(annotation).encode, value)
    annotation, expected = shape(new, *values(new))
    today = codec(annotation)
    return today.review(today.decode_stored(payload), payload, is_own=True), expected


def decisions(cls):
    return cls.DENIED, cls.GRANTED


# ---------------------------------------------------------------- enums


@everywhere(SHAPES | KEYS)
@pytest.mark.parametrize("members", ["OPEN GRANTED DENIED", "DENIED GRANTED"])
def test_a_member_stays_itself_when_its_number_changes(shape, members):
    old, new = enum.IntEnum("Decision", "GRANTED DENIED"), enum.IntEnum("Decision", members)

    got, expected = deployed(shape, old, new, decisions)

    assert repr(got) == repr(expected)


@everywhere(SHAPES)
@pytest.mark.parametrize("base", [enum.Enum, enum.Flag])
def test_so_does_a_member_that_is_no_int(shape, base):
    members = "OPEN GRANTED DENIED"
    old, new = base("Decision", "GRANTED DENIED"), base("Decision", members)

    got, expected = deployed(shape, old, new, decisions)

    assert repr(got) == repr(expected)


@pytest.mark.parametrize("shape", [SHAPES["alone"], in_model(SHAPES["alone"])])
def test_flags_are_combined_again(shape):
    old, new = enum.Flag("Right", "READ WRITE"), enum.Flag("Right", "PAY READ WRITE")

    got, expected = deployed(shape, old, new, lambda cls: (cls.READ | cls.WRITE, None))

    assert got == expected


@pytest.mark.parametrize("shape", [SHAPES["alone"], KEYS["keys"], in_model(SHAPES["set"])])
def test_a_removed_member_is_not_taken_for_its_successor_and_an_alias_keeps_a_name(shape):
    old = enum.Enum("Decision", "GRANTED DENIED")
    payload = codec((stored := shape(old, *decisions(old)))[0]).encode(stored[1])
    removed = enum.Enum("Decision", "GRANTED ESCALATED")
    renamed = enum.Enum("Decision", {"GRANTED": 1, "REFUSED": 2, "DENIED": 2})

    with pytest.raises(DecodeError, match="no longer has the stored member DENIED"):
        codec(shape(removed, removed.ESCALATED, removed.GRANTED)[0]).decode_stored(payload)
    got, expected = deployed(shape, old, renamed, decisions)
    assert got == expected


def orders(members, make):
    """Return a union of two classes that a numbered member tells apart, and a payment."""
    kind = enum.IntEnum("Kind", members)
    pay, refund = (make(Literal[kind[name]]) for name in ("PAY", "REFUND"))
    return pay | refund, pay(it=kind.PAY)


def test_a_literal_member_still_selects_its_class():
    def shape(members, *_):
        return orders(members, lambda it: dataclasses.make_dataclass("Order", [("it", it)]))

    got, expected = deployed(shape, "PAY REFUND", "REFUND PAY", lambda _: (None, None))

    assert got == expected


def test_a_model_is_refused_if_the_old_number_selects_another_class():
    shape = in_model(lambda members, *_: orders(members, model))

    with pytest.raises(DecodeError, match="a deploy has changed the number"):
        deployed(shape, "PAY REFUND", "REFUND PAY", lambda _: (None, None))


def test_a_model_that_keeps_only_values_gets_the_new_number_or_is_refused():
    old, new = (enum.IntEnum("Decision", it) for it in ("GRANTED DENIED", "DENIED GRANTED"))

    got, expected = deployed(in_model(SHAPES["alone"], use_enum_values=True), old, new, decisions)

    assert got.it == expected.it == 1
    with pytest.raises(DecodeError, match="a deploy has changed the number"):
        deployed(in_model(SHAPES["list"], use_enum_values=True), old, new, decisions)


def test_members_inside_the_items_of_a_models_set_are_refused_once_they_have_moved():
    old, new = (enum.Enum("Decision", it) for it in ("GRANTED DENIED", "DENIED GRANTED"))
    shape = in_model(lambda cls, one, other: (set[tuple[cls, str]], {(one, "a"), (other, "b")}))

    with pytest.raises(DecodeError, match="the numbers of enum Decision"):
        deployed(shape, old, new, decisions)


# ---------------------------------------------------------------- positional fields


def named_tuple(*fields):
    return NamedTuple("Transfer", list(fields))


def struct(*fields):
    return msgspec.defstruct("Transfer", fields, array_like=True, tag=True, frozen=True)


def transfers(cls):
    return cls(payer="ann", payee="bob"), cls(payer="cy", payee="di")


PAYER, PAYEE = ("payer", str), ("payee", str)


@everywhere({name: shape for name, shape in SHAPES.items() if name != "set"})
def test_the_fields_of_a_named_tuple_keep_their_values(shape):
    got, expected = deployed(shape, named_tuple(PAYER, PAYEE), named_tuple(PAYEE, PAYER), transfers)

    assert repr(got) == repr(expected)


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_the_fields_of_an_array_like_struct_keep_their_values(shape):
    got, expected = deployed(shape, struct(PAYER, PAYEE), struct(PAYEE, PAYER), transfers)

    assert got == expected


@pytest.mark.parametrize("make", [named_tuple, struct])
def test_a_field_may_be_removed_or_renamed_but_not_renamed_while_others_move(make):
    old = make(PAYER, ("note", str), PAYEE)
    payload = codec(old).encode(old("ann", "hi", "bob"))
    removed, renamed = make(PAYER, PAYEE), make(PAYER, ("text", str), PAYEE)

    assert codec(removed).decode_stored(payload) == removed("ann", "bob")
    assert codec(renamed).decode_stored(payload) == renamed("ann", "hi", "bob")
    with pytest.raises(DecodeError, match="'note' may have become 'text'"):
        codec(make(PAYEE, ("text", str), PAYER)).decode_stored(payload)


@pytest.mark.parametrize(
    ("shape", "payee"), [(SHAPES["set"], PAYEE), (SHAPES["alone"], ("payee", str | None))]
)
def test_a_model_is_refused_if_its_named_tuple_cannot_be_corrected(shape, payee):
    with pytest.raises(DecodeError, match="the order of the fields of Transfer"):
        deployed(in_model(shape), named_tuple(PAYER, payee), named_tuple(payee, PAYER), transfers)


# ---------------------------------------------------------------- the stored form


class Level(enum.IntEnum):
    LOW = 1


def test_other_readers_get_the_same_json_as_before():
    payload = codec(dict[Level, list[Level]]).encode({Level.LOW: [Level.LOW]})

    assert plain_payload(payload) == b'{"1":[1]}'
    assert codec(dict[int, list[int]]).decode(payload) == {1: [1]}
    assert codec(Any).decode(payload) == {"1": [1]}
    assert codec(HTTPStatus).encode(HTTPStatus.OK) == b"200"


def test_a_repeated_call_is_the_same_with_and_without_names_but_not_with_other_names():
    payload = codec(Level).encode(Level.LOW)

    assert is_same_payload(b"1", payload, RULES[BEFORE])
    assert not is_same_payload(payload.replace(b"LOW", b"HIGH"), payload, RULES[NEWEST_LEVEL])


def test_a_value_that_fits_only_without_names_is_still_stored():
    assert codec(list[Level], limit=100).roundtrip([Level.LOW] * 9)[0] == b"[1,1,1,1,1,1,1,1,1]"
