"""The schemas of an application's types accept the JSON that Fusee writes, in every mode."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from pathlib import PurePosixPath
from typing import Any, Generic, Literal, NamedTuple, NotRequired, TypedDict, TypeVar
from uuid import UUID

import attrs
import jsonschema_rs
import msgspec
import pydantic
import pytest

import fusee
from fusee import Context, Signal, Update, workflow
from fusee.api.requests import CodeTypesRequest
from fusee.client.code_types import code_types
from fusee.runtime.admin_target import OwnerTarget
from fusee.sdk.registry import Registry
from fusee.values.codec.exact import plain_payload
from fusee.values.codec.json_schema import SchemaBuilder
from fusee.values.codec.payload import codec_for
from fusee.web.api.openapi import openapi_document
from tests.server.scripted import with_manual_time
from tests.support import web as shop
from tests.support.waiting import until
from tests.worker.deployment import deployed, shards_of

T = TypeVar("T")


class Colour(enum.Enum):
    RED = "red"


class Access(enum.Flag):
    READ = 1
    WRITE = 2


class Ratio(Fraction):
    pass


fusee.register_type(Ratio, encode=str, decode=Ratio, stored_as=str)


@dataclass
class Node:
    name: str
    children: list[Node] = field(default_factory=list)


@dataclass
class Box(Generic[T]):
    content: T


class Cat(msgspec.Struct, tag=True, rename="camel"):
    lives_left: int


class Dog(msgspec.Struct, tag=True, array_like=True):
    name: str
    age: int = 0


class Point(NamedTuple):
    x: int
    y: int = 0


class Options(TypedDict):
    fast: bool
    note: NotRequired[str]


@attrs.define
class Money:
    cents: int


class Item(pydantic.BaseModel):
    """It has the name of a class of the shop."""

    count: int = pydantic.Field(alias="n")
    parts: list[Item] = []


class Order(pydantic.BaseModel):
    item: Item


@pytest.mark.parametrize(
    ("annotation", "value", "wrong"),
    [
        (int | None, None, "1"),
        (float, 1.5, True),
        (Decimal, Decimal("1.10"), []),
        (bytes, b"\xff", 1),
        (UUID, UUID(int=1), "one"),
        (date, date(2030, 1, 1), "tomorrow"),
        (datetime, datetime(2030, 1, 1, tzinfo=UTC), "2030-01-01"),
        (timedelta, timedelta(seconds=90), 90),
        (PurePosixPath, PurePosixPath("a"), 1),
        (Literal["a", 1], 1, "b"),
        (Colour, Colour.RED, "blue"),
        (Access, Access.READ | Access.WRITE, "read"),
        (Ratio, Ratio(1, 3), 0.3),
        (set[int], {1}, ["a"]),
        (tuple[int, str], (1, "a"), [1]),
        (dict[int, bool], {1: True}, {"1": 1}),
        (Node, Node("a", [Node("b")]), {"name": "a", "children": [{}]}),
        (tuple[Box[int], Box[str]], (Box(1), Box("a")), [{"content": 1}] * 2),
        (Cat | Dog, Cat(9), {"type": "Cat", "lives_left": 9}),
        (Cat | Dog, Dog("rex"), ["Dog"]),
        (Point, Point(1), []),
        (Options, {"fast": True}, {"note": ""}),
        (Money, Money(1), {}),
        (Order, Order(item=Item(n=1, parts=[Item(n=2)])), {"item": {"n": 1, "parts": [{}]}}),
        (tuple[shop.Item, Item], (shop.Item("a", Decimal(1)), Item(n=1)), [shop.TEA] * 2),
        (pydantic.HttpUrl, pydantic.HttpUrl("https://shop.example/"), 1),
    ],
    ids=lambda one: str(one)[:30],
)
def test_a_schema_accepts_a_stored_value_and_refuses_a_wrong_one(annotation, value, wrong):
    codec, builder = codec_for(annotation, where="the value"), SchemaBuilder()
    schema = {**builder.result_schema(codec.plan), "$defs": builder.definitions}
    validator = jsonschema_rs.Draft202012Validator(schema, validate_formats=True)

    assert validator.is_valid(msgspec.json.decode(plain_payload(codec.encode(value)) or b"null"))
    assert not validator.is_valid(wrong)


class Messages:
    in_class = Signal[int]("in class")
    paid = Signal[str]("paid")


@dataclass
class RunInfo:
    """It has the name of a schema of the API."""

    text: str


noted = Update[RunInfo, Any]("note/it")


async def helper(ctx: Context) -> bool:
    return await ctx.wait_for(shop.paid)


@workflow(version="2")
async def order(ctx: Context, box: Box[int], rush: bool = False, *, big: int = 2**70) -> Colour:
    """Take an order."""
    await helper(ctx)
    await ctx.wait_for(Messages.in_class)
    return Colour.RED


@workflow(name="order")
async def old_order(ctx: Context) -> None: ...


def test_the_types_are_those_of_the_newest_version_and_of_the_messages_that_it_reaches():
    types = code_types(Registry([order, old_order]))

    (described,) = types.workflows.values()
    assert (described.version, described.description) == ("2", "Take an order.")
    assert described.input["required"] == ["box"]
    assert described.input["properties"]["rush"] == {"type": "boolean", "default": False}
    assert set(types.signals) == {"in class", "paid"}
    assert sorted(one["type"] for one in types.signals["paid"].input["anyOf"]) == [
        "boolean",
        "string",
    ]
    assert (list(types.updates), types.queries) == (["note/it"], {})


def test_the_document_has_a_typed_path_for_each_name_and_keeps_its_own_schemas():
    untyped = msgspec.json.encode(openapi_document("/"))

    document = openapi_document("/", code_types(Registry([order])))

    body = document["paths"]["/runs/{id}/updates/note%2Fit"]["post"]["requestBody"]
    schemas = document["components"]["schemas"]
    assert body["content"]["application/json"]["schema"]["$ref"].endswith("/app.RunInfo")
    assert (list(schemas["app.RunInfo"]["properties"]), body["required"]) == (["text"], True)
    assert "ordinal" in schemas["RunInfo"]["properties"]
    assert msgspec.json.encode(openapi_document("/")) == untyped


def test_the_document_has_no_boolean_items_which_a_generator_refuses():
    document = openapi_document("/")

    pair = document["components"]["schemas"]["RunInfo"]["properties"]["key_ordinals"]["items"]
    assert (len(pair["prefixItems"]), pair["maxItems"]) == (2, 2)
    assert b'"items":false' not in msgspec.json.encode(document)


@workflow
async def counted(ctx: Context, item: Item) -> None: ...


@with_manual_time
async def test_a_server_and_its_clients_have_the_types_of_all_workers(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, shop.cart, old_order)
        other = await site.join(counted, order)
        await until(lambda: shards_of(other))

        for engine in (site.server, worker, await site.join()):
            types = await OwnerTarget(engine.runtime).call(CodeTypesRequest())

            def fields(name, argument, types=types):
                reference = types.workflows[name].input["properties"][argument]["$ref"]
                return set(types.definitions[reference.rpartition("/")[2]]["properties"])

            assert fields("cart", "first") == {"sku", "price"}
            assert fields("counted", "item") == {"n", "parts"}
            assert types.workflows["order"].version == "2"
