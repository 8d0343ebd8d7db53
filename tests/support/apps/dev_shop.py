"""A small shop, as `fusee dev` and the tests of the command line run it."""

from __future__ import annotations

import asyncio
from pathlib import Path
from subprocess import Popen

import fusee
from fusee import Context, Query, Retry, Signal, workflow
from tests.support.waiting import until, wait_until

review = Signal[bool]("review")
cart = Query[None, dict[str, int]]("cart")


class Declined(Exception):
    pass


async def price(sku: str) -> str:
    return f"{len(sku)}.90"


@fusee.step(retry=Retry(3, initial="1ms", jitter=0))
async def charge(amount: str) -> str:
    if fusee.current_step().attempt == 1:
        raise Declined("the card is asleep")
    return f"ch_{amount}"


async def refund(amount: str) -> str:
    return amount


@workflow
async def checkout(ctx: Context, sku: str, qty: int = 1) -> str:
    items = {sku[:20]: qty}
    ctx.on_query(cart)(lambda: items)

    @ctx.on_query("broken")
    def broken() -> None:
        raise Declined("no answer today")

    amount = await ctx.step(price, sku)
    paid = await ctx.step(charge, amount)
    approved = await ctx.wait_for(review)
    return f"{paid} {approved}"


@workflow(name="checkout")
async def changed_checkout(ctx: Context, sku: str, qty: int = 1) -> str:
    """What `checkout` must not be changed to while runs of it are open."""
    amount = await ctx.step(price, sku)
    return await ctx.step(refund, amount)


@workflow
async def failing(ctx: Context) -> None:
    raise Declined("as always")


class Mark:
    """A file in which a slow step reports its progress, and a second file that lets it finish."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._end = path.with_suffix(".end")

    def __str__(self) -> str:
        return str(self._path)

    def leave(self, text: str) -> None:
        self._path.write_text(text)

    def read(self) -> str:
        return self._path.read_text() if self._path.exists() else ""

    def wait_for_start(self, process: Popen[str]) -> None:
        """Return once the step runs, in that process."""
        wait_until(lambda: self.read() == "running" or process.poll() is not None)
        assert process.returncode is None, process.communicate()

    def let_end(self) -> None:
        self._end.touch()

    def may_end(self) -> bool:
        return self._end.exists()


async def touch(path: str) -> str:
    mark = Mark(Path(path))
    mark.leave("running")
    await until(mark.may_end, every_s=0.005)
    mark.leave("done")
    return "done"


@workflow
async def slow(ctx: Context, path: str) -> str:
    return await ctx.step(touch, path)


async def touch_later(path: str) -> str:
    await asyncio.Event().wait()
    return path


@workflow(name="slow")
async def slow_elsewhere(ctx: Context, path: str) -> str:
    """`slow`, in a process that ends before the step does."""
    return await ctx.options(name="touch").step(touch_later, path)


workflows = [checkout, failing, slow]
changed = [changed_checkout]
twice = [checkout, changed_checkout]
nothing: list[object] = []
number = 7
