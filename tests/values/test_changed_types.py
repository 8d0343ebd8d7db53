"""A value that an earlier version of its type has written is adapted, refused or reported."""

from dataclasses import make_dataclass
from decimal import Decimal
from typing import Any, Literal, NamedTuple

import pytest
from msgspec import defstruct
from pydantic import AliasChoices, BaseModel, Field, create_model, model_validator

from fusee import DecodeError
from fusee.values.codec import varying_defaults
from fusee.values.codec.payload import codec_for
from fusee.values.codec.plan import JsonSource

FORBID = {"extra": "forbid"}


@pytest.fixture
def warnings(monkeypatch):
    texts = []
    monkeypatch.setattr(
        varying_defaults, "listeners", [lambda code, text: texts.append(f"{text} [{code}]")]
    )
    return texts


def model(config=None, **fields):
    return create_model("Order", __config__=config, **fields)


def aliased(alias, config=None):
    return model(config, net_cents=(int, Field(0, validation_alias=alias)))


def codec(annotation):
    return codec_for(annotation, where="a test")


def replayed(annotation, data, *, is_own=True):
    reader = codec(annotation)
    return reader.review(reader.decode(data), data, is_own=is_own)


class Short(NamedTuple):
    id: str
    cents: int


class WithNote(NamedTuple):
    id: str
    note: str = "none"
    cents: int = 0


class WithFee(NamedTuple):
    id: str
    fee: int = 0
    cents: int = 0


@pytest.mark.parametrize(
    "cls",
    [
        model(FORBID, cents=(int, ...)),
        defstruct("Order", [("cents", int)], forbid_unknown_fields=True),
    ],
)
def test_a_class_that_forbids_unknown_fields_refuses_them_only_in_input(cls):
    reader, data = codec(dict[str, list[cls | None]]), b'{"a":[{"cents":5,"fee":1},null]}'

    assert reader.decode_stored(data) == {"a": [cls(cents=5), None]}
    assert reader.decode_from(JsonSource.DELIVERED_SIGNAL, data) == reader.decode_stored(data)
    with pytest.raises(DecodeError):
        reader.decode(data)


def test_an_adapted_model_keeps_its_details_and_its_member_of_a_union():
    def versions(**more):
        no, yes = (
            model(FORBID, kind=(Literal[kind], kind), total=(Any, ...), **more) for kind in "ny"
        )
        return model(answer=(no | yes, ...)), yes

    (old, old_yes), (new, new_yes) = versions(fee=(int, 1)), versions()
    data = codec(old).encode(old(answer=old_yes(total=Decimal(5))))

    answer = codec(new).decode_stored(data).answer
    assert (answer, answer.model_fields_set) == (new_yes(total=Decimal(5)), {"total"})


@pytest.mark.parametrize(
    ("cls", "data"), [(model(FORBID, amount=(int, 0)), b'{"cents":5}'), (Short, b'["a",3,5]')]
)
def test_a_refusal_stands_if_adapting_might_lose_a_value(cls, data):
    with pytest.raises(DecodeError):
        codec(cls).decode_stored(data)


@pytest.mark.parametrize(
    ("cls", "key"),
    [
        (aliased("amount"), b"net_cents"),
        (aliased(AliasChoices("amount", "sum")), b"net_cents"),
        (aliased(None), b"netCents"),
        (defstruct("Order", [("net_cents", int, 0)], rename="camel"), b"net_cents"),
        (defstruct("Order", [("net_cents", int, 0)]), b"net-cents"),
    ],
)
def test_a_field_is_read_under_another_alias_only_from_the_codecs_own_payload(cls, key, warnings):
    data = b'[{"%s":5}]' % key

    assert replayed(list[cls], data)[0].net_cents == 5
    assert not warnings
    assert replayed(list[cls], data, is_own=False)[0].net_cents == 0
    assert "Order.net_cents gets its default" in warnings[0]


def test_the_types_of_a_named_tuple_show_which_field_has_come_or_gone(warnings):
    assert codec(Short).decode_stored(b'["a",true,5]') == Short("a", 5)
    assert codec(WithNote).decode_stored(b'["a",5]') == WithNote("a", cents=5)
    assert replayed(WithNote, b'["a","note"]') == WithNote("a", "note")
    assert replayed(WithFee, b'["a"]') == WithFee("a")
    assert not warnings


@pytest.mark.parametrize(
    ("annotation", "value"),
    [(tuple[int, int], (1, 2)), (dict[str, Decimal], {"a": Decimal("1.5")}), (bytes | None, b"a")],
)
def test_a_value_without_annotation_is_read_by_a_new_one(annotation, value):
    assert codec(annotation).decode_stored(codec(Any).encode(value)) == value


@pytest.mark.parametrize(
    ("cls", "data", "text"),
    [
        (make_dataclass("Order", [("amount", int, 0)]), b'{"cents":5}', "'cents' is dropped"),
        (model(amount=(int, 0)), b'{"cents":5}', "[likely-rename]"),
        (model(amount=(int, 0)), b'{"cents":5}', "Order.amount gets its default"),
        (WithFee, b'["a",5]', "WithFee has 3 fields, but 2 were stored"),
        (
            model(answer=(model(why=(str, "")) | model(why=(str, ...)), ...)),
            b'{"answer":{"why":"late"}}',
            "also fits",
        ),
        (
            model(answer=(model(why=(str, "")) | model(why=(str, ...)), ...)),
            b'{"answer":{"why":"late"}}',
            "[ambiguous-value]",
        ),
    ],
)
def test_a_value_that_may_be_read_wrongly_gets_one_warning(cls, data, text, warnings):
    for _ in range(2):
        replayed(cls, data)

    assert [text in one for one in set(warnings)] == [True]  # The engine logs each text once.


class Migrating(BaseModel):
    amount: int = 0

    @model_validator(mode="before")
    @classmethod
    def migrate(cls, data):
        return {"amount": data.get("cents", 0)} | data


@pytest.mark.parametrize(
    ("cls", "data"),
    [
        (model(amount=(int, 0)), b"{}"),
        (model(amount=(int, 0)), b'{"amount":5,"fee":1}'),
        (model(amount=(int, 0)), b'{"note":"text"}'),
        (model(amount=(int, 0)), b'{"cents":0}'),
        (model({"extra": "allow"}, amount=(int, 0)), b'{"cents":5}'),
        (aliased(AliasChoices("net_cents", "cents")), b'{"cents":5}'),
        (Migrating, b'{"cents":5}'),
    ],
)
def test_a_safe_change_gets_no_warning(cls, data, warnings):
    assert replayed(cls, data) == codec(cls).decode(data)
    assert not warnings
