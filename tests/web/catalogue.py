"""Workflows that return their argument, one for each kind of class that an application may use."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any, Generic, Literal, NamedTuple, NotRequired, TypeVar
from uuid import UUID

import attrs
import msgspec
import pydantic
from pydantic import AliasChoices, AliasPath, BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel
from typing_extensions import TypedDict

from fusee import Context, Query, Signal, Update, workflow
from tests.support import web as shop

T = TypeVar("T")
FIRST_ID = UUID(int=1)
NEW_YEAR, NEW_YEAR_TEXT = datetime(2030, 1, 1, tzinfo=UTC), "2030-01-01T00:00:00Z"


class OrderStatus(enum.Enum):
    OPEN = "open"
    PAID = "paid"


class Size(enum.IntEnum):
    SMALL = 1
    LARGE = 2


class Rate(enum.Enum):
    HALF = 0.5
    FULL = 1.0


@dataclass(frozen=True)
class Address:
    """Workflows take it alone and inside a model."""

    city: str
    fee: Decimal = Decimal(0)
    floor: int | None = None
    status: OrderStatus = OrderStatus.OPEN
    tags: list[str] = field(default_factory=list)


class Line(BaseModel):
    unit_count: int = Field(1, alias="unitCount")


class Order(BaseModel):
    model_config = ConfigDict(populate_by_name=True)
    lines: list[Line]
    status: Literal["new", "old"] = "new"
    to: Address = Address("Bern")
    size: Size = Size.SMALL


class Refund(BaseModel):
    order_id: int = Field(alias="orderId")
    amount: Decimal
    to: Address
    status: OrderStatus = OrderStatus.OPEN
    due: datetime = NEW_YEAR
    cache: dict[str, int] = Field(default_factory=dict, exclude=True)

    @pydantic.computed_field
    def doubled(self) -> Decimal:
        return 2 * self.amount


class Receipt(BaseModel):
    order_id: int = Field(validation_alias="orderId")
    at: datetime
    day: date

    @pydantic.field_serializer("at")
    def as_seconds(self, at: datetime) -> int:
        return int(at.timestamp())

    @pydantic.field_serializer("day")
    def without_annotation(self, day):
        return (day - date(1970, 1, 1)).days * 86_400


class Customer(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True)
    first_name: str
    home: pydantic.HttpUrl


class Imported(BaseModel):
    name: str = Field(validation_alias=AliasPath("names", 0))
    code: str = Field(validation_alias=AliasChoices(AliasPath("codes", 0), "isoCode"))
    raw: pydantic.Json[list[int]]


class Attachment(BaseModel):
    content: bytes


class Signed(BaseModel):
    signature: pydantic.Base64Bytes
    claims: pydantic.JsonValue


class Versioned(BaseModel):
    text: str

    @pydantic.model_serializer(mode="wrap")
    def with_version(self, handler):
        return {**handler(self), "version": 1}


class Card(BaseModel):
    pay_kind: Literal["card"] = Field(alias="payKind")
    last_digits: str = Field(alias="lastDigits")


class Cash(BaseModel):
    pay_kind: Literal["cash"] = Field(alias="payKind")


class Payment(BaseModel):
    means: Annotated[Card | Cash, Field(discriminator="pay_kind")]


class Page(BaseModel, Generic[T]):
    items: list[T]


class Category(BaseModel):
    name: str
    parent: Category | None = None


class Item(BaseModel):
    """It has the name of a class of the shop."""

    count: int


class RunInfo(BaseModel):
    """It has the name of a schema of the API."""

    text: str


class Tags(pydantic.RootModel[list[str]]):
    pass


@pydantic.dataclasses.dataclass
class Coupon:
    code: str


@dataclass
class Box(Generic[T]):
    content: T


@dataclass
class Folder:
    folders: list[Folder]


@attrs.define
class Money:
    cents: int
    _currency: str = "CHF"


class Cat(msgspec.Struct, tag=True, rename="camel", omit_defaults=True):
    lives_left: int = 9


class Dog(msgspec.Struct, tag=True):
    name: str


class Pair(msgspec.Struct, array_like=True):
    name: str
    count: int = 0


class Point(NamedTuple):
    x: int
    y: int


class Options(TypedDict):
    fast: bool
    note: NotRequired[str]


@dataclass
class Scalars:
    id: UUID = FIRST_ID
    at: datetime = NEW_YEAR
    day: date = date(2030, 1, 1)
    wait: timedelta = timedelta(seconds=90)
    data: bytes = b"a"
    ratio: float = 1
    pair: tuple[int, str] = (1, "a")
    mode: Literal["a", "b"] | None = "a"
    size: Size | None = Size.LARGE
    by_day: dict[date, set[int]] = field(default_factory=dict)


class Case(NamedTuple):
    """An annotation, the JSON that a client sends, and the JSON that comes back if it differs."""

    annotation: Any
    sent: Any
    returned: Any = None


BERN = {"city": "Bern", "fee": "1.10", "floor": 2, "status": "paid", "tags": ["a"]}
REFUND = {"orderId": 7, "amount": "9.90", "to": BERN, "status": "paid", "due": NEW_YEAR_TEXT}
RECEIPT = {"orderId": 7, "at": NEW_YEAR_TEXT, "day": "2030-01-01"}
RETURNED_RECEIPT = {"order_id": 7, "at": 1_893_456_000, "day": 1_893_456_000}
ORDER = {"status": "old", "to": BERN, "size": 2}
SCALARS = {
    **{"id": str(UUID(int=2)), "at": NEW_YEAR_TEXT, "day": "2031-01-01", "wait": "PT5S"},
    **{"data": "/w==", "ratio": 0.5, "pair": [2, "b"], "mode": None, "size": 1},
    "by_day": {"2030-01-01": [1]},
}
CASES = {
    "address": Case(Address, BERN),
    "attachment": Case(Attachment, {"content": "text"}),
    "box_of_item": Case(Box[Item], {"content": {"count": 1}}),
    "box_of_shop_item": Case(Box[shop.Item], {"content": shop.TEA}),
    "category": Case(Category, {"name": "a", "parent": {"name": "b", "parent": None}}),
    "coupon": Case(Coupon, {"code": "a"}),
    "customer": Case(Customer, {"first_name": "Ada", "home": "https://shop.example/"}),
    "folder": Case(Folder, {"folders": [{"folders": []}]}),
    "imported": Case(
        Imported,
        {"names": ["a"], "isoCode": "CH", "raw": "[1]"},
        {"name": "a", "code": "CH", "raw": "[1]"},
    ),
    "line": Case(Line, {"unitCount": 5}),
    "means": Case(Card | Cash, {"payKind": "cash"}),
    "money": Case(Money, {"cents": 1, "_currency": "EUR"}),
    "options": Case(Options, {"fast": True}),
    "order": Case(
        Order, {"lines": [{"unitCount": 5}], **ORDER}, {"lines": [{"unit_count": 5}], **ORDER}
    ),
    "page_of_receipts": Case(Page[Receipt], {"items": [RECEIPT]}, {"items": [RETURNED_RECEIPT]}),
    "page_of_refunds": Case(Page[Refund], {"items": [REFUND]}),
    "pair": Case(Pair, ["a", 1]),
    "payment": Case(Payment, {"means": {"payKind": "card", "lastDigits": "42"}}),
    "pets": Case(list[Cat | Dog], [{"type": "Dog", "name": "a"}, {"type": "Cat", "livesLeft": 9}]),
    "point": Case(Point, [1, 2]),
    "rate": Case(Rate, 0.5),
    "receipt": Case(Receipt, RECEIPT, RETURNED_RECEIPT),
    "refund": Case(Refund, REFUND),
    "run_info": Case(RunInfo, {"text": "a"}),
    "scalars": Case(Scalars, SCALARS),
    "signed": Case(Signed, {"signature": "/w==", "claims": {"a": [1]}}),
    "status": Case(OrderStatus, "paid"),
    "tags": Case(Tags, ["a"]),
    "versioned": Case(Versioned, {"text": "a"}, {"text": "a", "version": 1}),
}


def _echo(name, annotation):
    async def echo(ctx, value):
        return value

    echo.__annotations__ = {"ctx": Context, "value": annotation, "return": annotation}
    return workflow(name=name)(echo)


ECHOES = [_echo(name, case.annotation) for name, case in CASES.items()]
replaced = Signal[Receipt]("replaced")
current = Query[Line, list[Receipt]]("current")
swap = Update[Receipt, Receipt]("swap")


@workflow
async def desk(ctx: Context, to: Address = Address("Bern"), size: Size = Size.SMALL) -> Receipt:
    receipts: list[Receipt] = []
    ctx.on_query(current)(lambda line: receipts[: line.unit_count])

    @ctx.on_update(swap)
    async def add(receipt: Receipt) -> Receipt:
        receipts.append(receipt)
        return receipt

    return await ctx.wait_for(replaced)


WORKFLOWS = [*ECHOES, desk]
