"""The values that the benchmarks pass to steps. This module needs pydantic, but not Fusee.

An order has a size of about 1 KB as JSON, and comes as a pydantic model, a dataclass and a dict.
A shipment is a second model with other kinds of fields, which shows whether a gain is general.
Messages are the history of an agent.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import IntEnum, StrEnum
from typing import Any, Literal
from uuid import UUID

from pydantic import BaseModel, Field

ORDER_LINES = 10
"""The lines of an order of about 1 KB."""
NOW = datetime(2026, 6, 2, 14, tzinfo=UTC)


class State(StrEnum):
    NEW = "new"
    PAID = "paid"


class Line(BaseModel):
    sku: str
    title: str
    quantity: int = Field(ge=0)
    price: Decimal


class Order(BaseModel):
    id: UUID
    placed: datetime
    state: State = State.NEW
    coupon: str | None = None
    note: str
    lines: list[Line]


@dataclass(frozen=True)
class PlainLine:
    sku: str
    title: str
    quantity: int
    price: Decimal


@dataclass(frozen=True)
class PlainOrder:
    id: UUID
    placed: datetime
    state: State
    coupon: str | None
    note: str
    lines: list[PlainLine]


def _lines(count: int) -> list[dict[str, Any]]:
    title, price = "A product with a fair name", Decimal("9.95")
    return [
        {"sku": f"SKU-{number:06}", "title": title, "quantity": number, "price": price}
        for number in range(count)
    ]


def order(lines: int = ORDER_LINES) -> Order:
    """Return an order as a pydantic model."""
    items = [Line(**line) for line in _lines(lines)]
    return Order(id=UUID(int=7), placed=NOW, note="n" * 100, lines=items)


def plain_order(lines: int = ORDER_LINES) -> PlainOrder:
    """Return the same order as a dataclass."""
    items = [PlainLine(**line) for line in _lines(lines)]
    return PlainOrder(UUID(int=7), NOW, State.NEW, None, "n" * 100, items)


def order_dict(lines: int = ORDER_LINES) -> dict[str, Any]:
    """Return a similar order that has only the types of JSON."""
    items = [line | {"price": 9.95} for line in _lines(lines)]
    return {"id": "order-7", "note": "n" * 120, "lines": items}


class Priority(IntEnum):
    ECONOMY = 1
    EXPRESS = 2


class Address(BaseModel):
    name: str = Field(min_length=1, max_length=80)
    street: list[str]
    country: str = Field(pattern="^[A-Z]{2}$")
    phone: str | None = None


class Parcel(BaseModel):
    weight_kg: float = Field(gt=0, le=70)
    size_cm: tuple[int, int, int]
    is_fragile: bool = False
    contents: dict[str, int] = Field(default_factory=dict)


class Scan(BaseModel):
    at: datetime
    kind: Literal["accepted", "sorted", "delivered"]
    depot: str | None = None


class Shipment(BaseModel):
    number: int = Field(gt=0)
    priority: Priority = Priority.ECONOMY
    due: date
    delivered: date | None = None
    recipient: Address
    return_to: Address | None = None
    pallets: list[list[Parcel]]
    scans: dict[str, list[Scan]] = Field(default_factory=dict)
    tags: list[str] = Field(default_factory=list, max_length=10)


def shipment() -> Shipment:
    """Return a shipment of about 1 KB, which leaves some fields at their defaults."""
    parcels = [
        Parcel(weight_kg=1.25 * number, size_cm=(40, 30, number), contents={"SKU-000001": number})
        for number in range(1, 5)
    ]
    scans = [Scan(at=NOW + timedelta(hours=hours), kind="sorted") for hours in range(1, 5)]
    return Shipment(
        number=4711,
        due=date(2026, 6, 9),
        recipient=Address(name="Goods receiving", street=["Gate 4", "1 Dock Road"], country="GB"),
        pallets=[parcels, [Parcel(weight_kg=12.5, size_cm=(80, 60, 40), is_fragile=True)]],
        scans={"origin": [Scan(at=NOW, kind="accepted", depot="North")], "transit": scans},
        tags=["insured", "signature"],
    )


class ToolCall(BaseModel):
    id: str
    name: str
    arguments: dict[str, Any]


class Message(BaseModel):
    role: Literal["user", "assistant", "tool"]
    content: str
    tool_calls: list[ToolCall] = Field(default_factory=list)
    tool_call_id: str | None = None


def message(turn: int) -> Message:
    """Return the message of a turn, about 300 bytes. Tool calls alternate with their results."""
    content = f"Turn {turn}. " + "Some words of the conversation. " * 6
    if turn % 2:
        return Message(role="tool", content=content, tool_call_id=f"call-{turn - 1}")
    call = ToolCall(id=f"call-{turn}", name="search", arguments={"query": "a topic", "page": turn})
    return Message(role="assistant", content=content, tool_calls=[call])
