"""The values and step functions of the shapes. This module needs pydantic, but not Fusee.

Values consist of random words, so that compression gains no more than it does on real text.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from datetime import datetime
from functools import cache
from typing import Any
from uuid import UUID

from pydantic import BaseModel, ConfigDict

from bench.harness.payloads import NOW, ORDER_LINES, Line, State

WORDS_PER_KB = 167


class Order(BaseModel):
    id: UUID
    placed: datetime
    state: State = State.NEW
    coupon: str | None = None
    revision: int
    lines: list[Line]


class FrozenLine(Line):
    model_config = ConfigDict(frozen=True)


class FrozenOrder(Order):
    model_config = ConfigDict(frozen=True)

    lines: tuple[FrozenLine, ...]  # type: ignore[assignment]


TYPES: dict[str, type] = {
    "int": int,
    "model": Order,
    "frozen": FrozenOrder,
    "dict": dict,
    "text": str,
}
"""The type of each kind of value."""


@cache
def value_of(kind: str, kb: int, revision: int = 0) -> Any:
    """Return a value whose JSON has about so many KB."""
    if kind == "int":
        return revision
    rng = random.Random(revision)
    words = ["".join(rng.choices("etaoinshrdlucmfw", k=rng.randint(2, 8))) for _ in range(2000)]
    if kind == "text":
        return f"{revision:04}{kb:04}" + " ".join(rng.choices(words, k=kb * WORDS_PER_KB))
    lines = [
        {
            "sku": f"SKU-{rng.randrange(10**6):06}",
            "title": " ".join(rng.choices(words, k=6)),
            "quantity": index % 9,
            "price": rng.randrange(10**4) / 100,
        }
        for index in range(kb * ORDER_LINES)
    ]
    if kind == "dict":
        return {"id": "order-7", "revision": revision, "lines": lines}
    return TYPES[kind](id=UUID(int=7), placed=NOW, revision=revision, lines=lines)


def revision_of(value: int | str | dict[str, int] | Order) -> int:
    """Return the number of steps that have revised a value."""
    if isinstance(value, int):
        return value
    if isinstance(value, str):
        return int(value[:4])
    return value["revision"] if isinstance(value, dict) else value.revision


async def revise_int(value: int) -> int:
    return value + 1


async def revise_model(value: Order) -> Order:
    await asyncio.sleep(0)
    return value.model_copy(update={"revision": value.revision + 1})


async def revise_frozen(value: FrozenOrder) -> FrozenOrder:
    await asyncio.sleep(0)
    return value.model_copy(update={"revision": value.revision + 1})


async def revise_dict(value: dict[str, Any]) -> dict[str, Any]:
    await asyncio.sleep(0)
    return value | {"revision": value["revision"] + 1}


async def revise_text(value: str) -> str:
    """Return an unrelated text of the same size."""
    await asyncio.sleep(0)
    return str(value_of("text", int(value[4:8]), revision_of(value) + 1))


async def read_model(value: Order, index: int) -> int:
    await asyncio.sleep(0)
    return int(value.lines[index].quantity == index % 9)


async def read_frozen(value: FrozenOrder, index: int) -> int:
    return await read_model(value, index)


async def read_dict(value: dict[str, Any], index: int) -> int:
    await asyncio.sleep(0)
    return int(value["lines"][index]["quantity"] == index % 9)


async def read_text(value: str, index: int) -> int:
    await asyncio.sleep(0)
    return len(value[index])


REVISE: dict[str, Callable[[Any], Any]] = {
    "int": revise_int,
    "model": revise_model,
    "frozen": revise_frozen,
    "dict": revise_dict,
    "text": revise_text,
}
"""By kind, the step that returns a value's next revision."""
READ: dict[str, Callable[[Any, int], Any]] = {
    "model": read_model,
    "frozen": read_frozen,
    "dict": read_dict,
    "text": read_text,
}
"""By kind, the step that returns 1 if it finds the expected part of a value."""
