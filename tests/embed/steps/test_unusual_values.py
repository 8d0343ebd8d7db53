"""Values that msgspec or pydantic alone would change are the same live and on replay (PV-1)."""

import enum
from dataclasses import make_dataclass
from typing import Literal

import attrs
import pydantic
import pytest

from fusee import Context, EncodeError, Engine, PayloadMismatch, workflow
from fusee.values.codec.payload import codec_for
from tests.support.aio import in_loop, until


class Status(str, enum.Enum):  # noqa: UP042 - StrEnum has a `__new__` of its own
    def __new__(cls, value):
        member = str.__new__(cls)
        member._value_ = value
        return member

    OPEN = "open"
    PAID = "paid"


class Urgency(int, enum.Enum):
    def __new__(cls, value):
        member = int.__new__(cls)
        member._value_ = value
        return member

    LOW = 0
    HIGH = 1


@attrs.frozen(cache_hash=True)
class Article:
    name: str


@attrs.define
class Basket:
    items: list[str] = attrs.field(validator=attrs.validators.min_len(1))


EMPTIED = Basket(["tea"])
EMPTIED.items.clear()


def in_model(annotation, value):
    cls = pydantic.create_model("Model", field=(annotation, ...))
    return cls, cls.model_construct(field=value)


def in_dataclass(annotation, value):
    cls = make_dataclass("Record", [("field", annotation)])
    return cls, cls(value)


VALUES = {
    "member": (Urgency, Urgency.HIGH),
    "optional member": (Status | None, Status.PAID),
    "member in a list": (list[Urgency], [Urgency.HIGH]),
    "member as a key": (dict[Urgency, int], {Urgency.HIGH: 5}),
    "member in a literal": (list[Literal[Status.PAID]], [Status.PAID]),
    "member in a dataclass": in_dataclass(Status, Status.PAID),
    "member in a model": in_model(Urgency, Urgency.HIGH),
    "fails its validator": (Basket, EMPTIED),
    "1 beside True": in_model(Literal[True] | int, 1),
    "1.0 beside 1": in_model(Literal[1] | float, 1.0),
    "digits as a key": (dict[Literal[1, "2"], int], {1: 5, "2": 6}),
    "large choice": (dict[Literal[2**70], Literal[2**70]], {2**70: 2**70}),
}
SINCE_LEVEL_3 = {
    "member in a literal": "a `Literal` can hold enum members",
    "fails its validator": "validators do not run on a step's values",
    "1 beside True": "a model is not validated again",
    "1.0 beside 1": "a model is not validated again",
}


def case(name):
    marks = [pytest.mark.since_level(3, SINCE_LEVEL_3[name])] if name in SINCE_LEVEL_3 else []
    return pytest.param(*VALUES[name], id=name, marks=marks)


@pytest.mark.parametrize(("annotation", "value"), [case(name) for name in VALUES])
@in_loop
async def test_a_step_a_replay_and_the_caller_get_the_value(tmp_path, annotation, value):
    seen = []

    async def echo(given: annotation) -> annotation:
        seen.append(repr(given))
        return given

    @workflow
    async def carry(ctx: Context) -> annotation:
        result = await ctx.step(echo, value)
        seen.append(repr(result))
        await ctx.wait_for("go")
        return result

    async with Engine.open(tmp_path, workflows=[carry]) as engine:
        run = await engine.start(carry, "a")
        await until(run.describe, lambda info: len(seen) >= 2 or info.status != "running")
    async with Engine.open(tmp_path, workflows=[carry]) as engine:
        run = engine.get(carry, "a")
        await run.signal("go", None)
        seen.append(repr(await run.result()))

    assert len(seen) >= 4
    assert set(seen) == {repr(value)}


def test_an_instance_with_a_cached_hash_can_be_hashed():
    codec = codec_for(Article, where="value")

    data, live = codec.roundtrip(Article("tea"))

    assert {live, codec.decode(data)} == {Article("tea")}


def test_a_key_that_would_come_back_as_an_int_is_refused():
    codec = codec_for(dict[Literal[1, "1"], int], where="value")

    assert codec.roundtrip({1: 5})[1] == {1: 5}
    with pytest.raises(EncodeError, match="the key '1' would come back as an int"):
        codec.encode({"1": 5})


@in_loop
async def test_a_start_is_refused_if_its_argument_fails_a_validator():
    @workflow
    async def count(ctx: Context, basket: Basket) -> int:
        return len(basket.items)

    async with Engine.open(":memory:", workflows=[count]) as engine:
        with pytest.raises(PayloadMismatch, match="Length of 'items'"):
            await engine.start(count, "a", EMPTIED)


@in_loop
async def test_a_replay_refuses_the_same_child_although_another_has_its_position(tmp_path):
    @workflow
    async def count(ctx: Context, basket: Basket) -> int:
        return len(basket.items)

    @workflow
    async def parent(ctx: Context) -> int:
        with pytest.raises(PayloadMismatch):
            await ctx.child(count, "child", EMPTIED)
        items = await ctx.child(count, "child", Basket(["tea"]))
        await ctx.wait_for("go")
        return items

    async with Engine.open(tmp_path, workflows=[parent, count]) as engine:
        run = await engine.start(parent, "a")
        await until(run.describe, lambda info: [op.name for op in info.pending] == ["go"])
    async with Engine.open(tmp_path, workflows=[parent, count]) as engine:
        await engine.get(parent, "a").signal("go", None)

        assert await engine.get(parent, "a").result() == 1


@pytest.mark.parametrize(
    ("name", "stored"),
    [("fails its validator", b'{"items":[]}'), ("digits as a key", b'{"1":5,"2":6}')],
)
def test_a_payload_that_release_0_3_stored_but_could_not_read_opens(name, stored):
    annotation, value = VALUES[name]

    assert codec_for(annotation, where="value").decode_stored(stored) == value
