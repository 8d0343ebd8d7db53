"""Workflows that fail, retry or wait in each way that the page of a run must explain."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from fusee import Context, Retry, Signal, workflow

paid = Signal[bool]("paid")
HOSTILE = '<img src=x onerror=alert(1)>\x1b[2J\n  File "forged.py", line 1, in forged'


def parse_row(row):
    return row["amount"]


async def load(is_bad: bool = True) -> int:
    return parse_row({} if is_bad else {"amount": 1})


def load_in_thread() -> int:
    return parse_row({})


async def charge(text: str) -> None:
    try:
        await load()
    except KeyError as error:
        raise ConnectionError(text) from error


@workflow
async def plain(ctx: Context, is_bad: bool = True) -> int:
    return await ctx.step(load, is_bad)


@workflow
async def grouped(ctx: Context) -> None:
    async def part():
        raise ValueError("the real reason")

    async with asyncio.TaskGroup() as group:
        group.create_task(part())


@workflow
async def retrying(
    ctx: Context, attempts: int | None, text: str = "no route", pause: str = "30d"
) -> None:
    """Makes three attempts at once, and the next ones after longer and longer pauses."""
    retry = Retry(attempts, initial=0.005, factor=50, max=pause, jitter=0)
    await ctx.options(retry=retry).step(charge, text)


@workflow
async def batch(ctx: Context, size: int, bad: int, is_retried: bool = False) -> None:
    """Fails at position `bad`, and goes on to other operations and errors before it ends."""
    steps = ctx.options(retry=Retry(None, initial="1d", max="1d")) if is_retried else ctx
    loads = [steps.step(load, position == bad) for position in range(1, size + 1)]
    results = await asyncio.gather(*loads, return_exceptions=True)
    with suppress(ZeroDivisionError):
        await ctx.step(divmod_step)
    raise results[bad - 1]


async def divmod_step() -> None:
    divmod(1, 0)


@workflow
async def order(ctx: Context) -> bool:
    if not await ctx.wait_for(paid):
        raise LookupError("declined")
    return True


@workflow
async def approval(ctx: Context) -> None:
    answers = []
    ctx.on_signal(paid)(answers.append)
    await ctx.condition(lambda: answers)


@workflow
async def repeats(ctx: Context, left: int) -> int:
    return ctx.continue_as_new(left - 1) if left else await ctx.step(load)


@workflow
async def family(ctx: Context) -> None:
    await asyncio.gather(
        ctx.child(plain, "it's good", False),
        ctx.child(repeats, "bad", 2),
        ctx.child(retrying, "stuck", None),
        return_exceptions=True,
    )


WORKFLOWS = [plain, grouped, retrying, batch, order, approval, repeats, family]
