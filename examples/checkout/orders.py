"""Read the demo's input, orders.jsonl, which has one order on each line."""

from __future__ import annotations

import codecs
from dataclasses import dataclass
from pathlib import Path

import msgspec

ORDERS_FILE = Path(__file__).with_name("orders.jsonl")


@dataclass(frozen=True)
class Order:
    """One customer's order."""

    id: str
    placed_at: str
    customer: str
    sku: str
    qty: int
    currency: str


class BadOrders(ValueError):
    """The file holds something that is not an order."""


def load(path: Path = ORDERS_FILE) -> list[Order]:
    """Read the orders. Blank lines, Windows line endings and a byte order mark do not matter.

    Raises `BadOrders`, which names the line that is not an order or that repeats an ID.
    """
    data = path.read_bytes()
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        data = data.decode("utf-16", errors="replace").encode()
    decode = msgspec.json.Decoder(Order).decode
    orders: dict[str, Order] = {}
    for number, line in enumerate(data.removeprefix(codecs.BOM_UTF8).splitlines(), start=1):
        if not line.strip():
            continue
        try:
            order = decode(line)
        except msgspec.DecodeError as error:
            raise BadOrders(f"{path}, line {number}: this is not an order: {error}") from None
        except UnicodeDecodeError:
            raise BadOrders(f"{path}, line {number}: save the file as UTF-8") from None
        if order.id in orders:
            raise BadOrders(f"{path}, line {number}: an earlier order has the ID {order.id!r}")
        orders[order.id] = order
    if not orders:
        raise BadOrders(
            f"{path} has no orders; python -m examples.checkout.make_orders writes some"
        )
    return list(orders.values())
