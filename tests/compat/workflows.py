"""The application whose runs are in the fixtures. Stored journals replay it: only add to it."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from decimal import Decimal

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


WORKFLOWS = [checkout, mixed, counter]
ORDER = Order("tea", Decimal("9.90"))
