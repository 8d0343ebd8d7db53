"""The application whose runs are in the fixtures. Stored journals replay it: only add to it."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from enum import Enum
from hashlib import shake_128
from zoneinfo import ZoneInfo

import pydantic

import fusee
from fusee import Context, NonRetryable, Query, Retry, SearchKey, Signal, StepTimeout, workflow

is_recording = False
"""True while a fixture is written. Steps say so in their results, and some never finish then."""

KEPT = "36500d"
go = Signal[str]("go")
note = Signal[str]("note")
progress = Query[None, list[str]]("progress")
customer = SearchKey[str]("Customer")


@dataclass(frozen=True)
class Order:
    sku: str
    total: Decimal


class Declined(NonRetryable):
    pass


async def charge(order: Order) -> str:
    return f"{order.total} charged {'then' if is_recording else 'now'}"


def decline(order: Order) -> str:
    raise Declined(f"{order.sku} is sold out")


@fusee.step(retry=Retry(None, initial="30s", max="30s"))
async def unreliable() -> str:
    if is_recording:
        raise ConnectionError("the service is down")
    return f"attempt {fusee.current_step().attempt}"


async def unfinished() -> str:
    if is_recording:
        await asyncio.Event().wait()
    return fusee.current_step().key


@workflow(retention=KEPT)
async def checkout(ctx: Context, order: Order, then: str) -> list[str]:
    """Charge an order, then get into the state that `then` names."""
    done: list[str] = []
    ctx.on_query(progress)(lambda: done)
    ctx.set_search(customer.set("ada"))
    done.append(await ctx.step(charge, order))
    if then == "fail":
        await ctx.step(decline, order)
    elif then == "cancel":
        raise asyncio.CancelledError
    elif then == "wait":
        done.append(await ctx.wait_for(go))
        done.append(await ctx.wait_for(note, timeout=0.001, default="no note"))
    elif then == "sleep":
        await ctx.sleep("30s")
    elif then == "retry":
        done.append(await ctx.step(unreliable))
    elif then == "step":
        done.append(await ctx.step(unfinished))
    elif then == "tell":
        await ctx.external("with-unread-signal").signal(note, "from another run")
    return done


@workflow(retention=KEPT)
async def mixed(ctx: Context, order: Order) -> list[str]:
    """Use asyncio, recorded errors and recorded values, then wait for a signal."""
    seen = list(await asyncio.gather(ctx.step(charge, order), ctx.step(charge, order)))
    try:
        await ctx.step(decline, order)
    except Declined as error:
        seen.append(str(error))
    try:
        await ctx.options(timeout=0.01).step(unfinished)
    except StepTimeout:
        seen.append("step timed out")
    try:
        async with asyncio.timeout(0.01), asyncio.TaskGroup() as tasks:
            tasks.create_task(asyncio.sleep(3600))
    except TimeoutError:
        seen.append("block timed out")
    seen += [ctx.now().isoformat(), str(ctx.uuid4()), str(ctx.random())]
    ctx.on_query(progress)(lambda: seen)
    await ctx.wait_for(go)
    return seen


@workflow(retention=KEPT)
async def counter(ctx: Context, count: int) -> int:
    if count < 2:
        return ctx.continue_as_new(count + 1)
    await ctx.wait_for(go)
    return count


@workflow(name="checkout", retention=KEPT)
async def wrong_checkout(ctx: Context, order: Order, then: str) -> list[str]:
    """A bad deploy: this code does not fit the journals of `checkout`, so it holds them."""
    await ctx.sleep("1d")
    return []


# The rest uses what format level 3 added.


def message(number: int) -> str:
    return shake_128(b"%d" % number).hexdigest(400)


async def answer(history: list[str]) -> str:
    if is_recording and history[-1] == message(7):
        await asyncio.Event().wait()
    return f"{history[0][:4]} to {history[-1][:4]} {'then' if is_recording else 'now'}"


@workflow(retention=KEPT)
async def chat(ctx: Context) -> list[str]:
    """Slide a window over a history. Only the journal has the input of the unfinished last step."""
    windows = [[message(n) for n in range(first, first + 5)] for first in range(4)]
    return [await ctx.step(answer, window if is_recording else []) for window in windows]


class Patch(pydantic.BaseModel):
    name: str | None = None
    email: str | None = None
    avatar: bytes = b""
    _source: str = pydantic.PrivateAttr("default")


class Reason(Enum):
    FUNDS = "funds"


class Connection:
    def __init__(self) -> None:
        self.host = "bank.example"


class Refused(Exception):
    def __init__(self) -> None:
        super().__init__("refused")
        self.reason = Reason.FUNDS
        self.order = ORDER
        self.others = {1: [KeyError("k")]}
        self.connection = Connection()


async def read_patch() -> Patch:
    patch = Patch(name="then" if is_recording else "now", avatar=b"\xff")
    patch._source = "form"
    return patch


async def refuse() -> None:
    raise Refused if is_recording else AssertionError("a finished step ran again")


@workflow(retention=KEPT)
async def exact(ctx: Context, at: datetime) -> list[object]:
    """Return what only the payloads and failures of format level 3 keep."""
    patch = await ctx.step(read_patch)
    seen = [(at + timedelta(days=1)).isoformat(), sorted(patch.model_fields_set), patch.name]
    seen += [patch.avatar.hex(), patch._source]
    try:
        await ctx.step(refuse)
    except Refused as error:
        seen += [error.reason.name, error.order.sku, repr(error.others), error.connection.host]
    await ctx.wait_for(go)
    return seen


WORKFLOWS = [checkout, mixed, counter, chat, exact]
BEFORE_SUMMER_TIME = datetime(2027, 3, 27, 9, tzinfo=ZoneInfo("Europe/Berlin"))
ORDER = Order("tea", Decimal("9.90"))
