"""Validators and constraints check input from outside, and not a value that was accepted before."""

import asyncio
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from typing import Annotated, TypedDict

import msgspec
import pydantic
import pytest
from pydantic import AfterValidator, BaseModel, Field, FutureDatetime, field_validator

from fusee import Engine, Signal, workflow
from fusee.base.errors import DecodeError, PayloadMismatch
from fusee.base.run_rules import call_at_level
from fusee.values.codec.payload import codec_for
from fusee.values.codec.plan import JsonSource
from fusee.values.codec.signature import CallSignature
from tests.support.aio import in_loop
from tests.support.payload_classes import refused
from tests.support.payload_models import Box, kept

PAST = datetime(2020, 1, 1, tzinfo=UTC)


class Reminder(BaseModel):
    at: FutureDatetime


class Tags(BaseModel):
    tags: list[str]
    site: pydantic.HttpUrl | None = None

    @field_validator("tags", mode="before")
    @classmethod
    def split(cls, text):
        return text.split(",")


class Envelope(BaseModel):
    id: int
    inner: "Envelope | None" = None

    @pydantic.model_validator(mode="before")
    @classmethod
    def unwrap(cls, message):
        return message["data"]


class Tenant(BaseModel):
    id: int

    @field_validator("id")
    @classmethod
    def check(cls, number, info):
        assert number in info.context["ids"]
        return number


class Login(BaseModel):
    digest: Annotated[str, Field(max_length=4), AfterValidator(lambda text: text * 10)]


class Day(BaseModel):
    """It can read its own JSON only with its validator."""

    day: date
    at: FutureDatetime

    @field_validator("day", mode="before")
    @classmethod
    def parse(cls, text):
        return date(*map(int, reversed(text.split("."))))

    @pydantic.field_serializer("day")
    def show(self, day):
        return day.strftime("%d.%m.%Y")


@pydantic.dataclasses.dataclass
class Deadline:
    at: FutureDatetime


def expired(cls, **fields):
    """Return an instance that was valid when it was made, and whose time has passed since."""
    value = cls(at=datetime.now(UTC) + timedelta(days=1), **fields)
    value.at = PAST
    return value


@pytest.mark.parametrize(
    "value",
    [
        expired(Reminder),
        expired(Day, day="01.02.2026"),
        Box[list[Reminder]](item=[expired(Reminder)]),
        Box[Deadline](item=expired(Deadline)),
        expired(Deadline),
        pydantic.RootModel[Reminder](expired(Reminder)),
        Tags(tags="a,b", site="https://example.com"),
        Envelope(data={"id": 1, "inner": {"data": {"id": 2}}}),
        Tenant.model_validate({"id": 1}, context={"ids": [1]}),
        Login(digest="pw"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_an_instance_arrives_although_its_validators_would_reject_it(value):
    kept(type(value), value)
    kept(list[type(value) | None], [value, None])


def test_a_newer_class_can_convert_stored_data_in_a_validator():
    class Renamed(BaseModel):
        labels: list[str]

        @pydantic.model_validator(mode="before")
        @classmethod
        def rename(cls, data):
            return {"labels": data["tags"]}

    stored = codec_for(Tags, where="x").encode(Tags(tags="a,b"))

    assert codec_for(Renamed, where="x").decode(stored).labels == ["a", "b"]


def test_plain_json_is_validated_but_a_delivered_signal_does_not_expire():
    codec, typed = codec_for(Reminder, where="x"), b'{"at":"2020-01-01T00:00:00Z"}'

    with pytest.raises(DecodeError, match="future"):
        codec.decode(typed)
    assert codec.decode_from(JsonSource.DELIVERED_SIGNAL, typed).at == PAST
    assert codec_for(Tags, where="x").decode(b'{"tags":"a,b"}').tags == ["a", "b"]


def test_a_refusal_names_the_field_and_the_fix():
    naive = Box[list[datetime]](item=[PAST.replace(tzinfo=None)])

    call_at_level(6, refused, type(naive), naive, "at item[0]", "datetime.now(UTC)")


@in_loop
async def test_an_expired_value_passes_through_a_start_a_signal_and_a_step():
    moved = Signal[Reminder]("moved")

    async def send(reminder: Reminder) -> Reminder:
        return reminder

    @workflow
    async def remind(ctx, first: Reminder) -> list[Reminder]:
        return await asyncio.gather(ctx.step(send, first), ctx.wait_for(moved))

    async with Engine.open(":memory:", workflows=[remind]) as engine:
        run = await engine.start(remind, "x", expired(Reminder))
        await run.signal(moved, expired(Reminder))

        assert await run.result() == [expired(Reminder)] * 2


# ---------------------------------------------------------------- misspelled fields


class Person(BaseModel):
    full_name: str | None = Field(None, alias="fullName")
    friends: list["Person"] = []


class Webhook(BaseModel, extra="ignore"):
    id: int = 0


class Note(TypedDict, total=False):
    text: str


class Ping(msgspec.Struct, tag=True):
    count: int = 0


@dataclass
class Order:
    quantity: int = 1
    person: Person | None = None
    hook: Webhook | None = None
    notes: list[Note] | None = None
    ping: Ping | None = None
    envelope: Envelope | None = None


async def checkout(ctx, order: Order):
    pass


@pytest.mark.parametrize(
    ("order", "name"),
    [
        ({"quantty": 5}, "quantty"),
        ({"person": {"full_name": "A"}}, "full_name"),
        ({"person": {"friends": [{"fulName": "A"}]}}, "friends.0.fulName"),
        ({"notes": [{"txt": "a"}]}, "txt"),
        ({"ping": {"type": "Ping", "cont": 1}}, "cont"),
    ],
)
def test_a_misspelled_field_is_refused_from_an_operator_but_ignored_in_a_record(order, name):
    signature, data = (
        CallSignature(checkout, skip_first=True),
        msgspec.json.encode({"order": order}),
    )

    with pytest.raises(PayloadMismatch, match=f"has no field '{name}'"):
        signature.check_json(data)
    assert signature.decode_call(data)[0][0].quantity == 1


def test_an_operator_may_give_every_key_that_the_classes_read_or_choose_to_ignore():
    signature = CallSignature(checkout, skip_first=True)
    given = {
        "person": {"fullName": "A"},
        "hook": {"other": 1},
        "ping": {"type": "Ping"},
        "envelope": {"data": {"id": 7}},
    }

    (order,), _ = signature.decode_call(signature.check_json(msgspec.json.encode({"order": given})))

    assert (order.person.full_name, order.envelope.id) == ("A", 7)


class Invoice(BaseModel):
    amounts: list[Annotated[int, Field(gt=0)]]


def test_an_error_names_the_first_invalid_fields_on_one_line():
    codec = codec_for(Invoice, where="x")
    with pytest.raises(DecodeError) as one:
        codec.decode(b'{"amounts":[1,0]}')
    with pytest.raises(
        DecodeError, match=r"amounts\.4: Input should be greater than 0; and 2 more$"
    ):
        codec.decode(b'{"amounts":[0,0,0,0,0,0,0]}')

    assert str(one.value).endswith("Invoice: amounts.1: Input should be greater than 0")
