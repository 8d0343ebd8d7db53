"""Runs that pass on an attrs instance which no longer passes its validator.

`test_unvalidated_values.py` begins them with release 0.3.0, which stored most of them unchecked.
"""

import asyncio
import sys
from contextlib import suppress

import attrs

from fusee import Context, DecodeError, Engine, PayloadMismatch, Signal, Update, workflow
from tests.support.waiting import until


@attrs.define
class Basket:
    items: list[str] = attrs.field(validator=attrs.validators.min_len(1))


FULL, EMPTIED = Basket(["tea"]), Basket(["tea"])
EMPTIED.items.clear()
put = Signal[Basket]("put")
empty = Update[None, Basket]("empty")
RESULTS = {
    **dict.fromkeys(["input", "step", "child", "child-result", "continue"], EMPTIED),
    **dict.fromkeys(["refused-child", "refused-continue", "signal", "update"], FULL),
}


async def echo(basket: Basket) -> Basket:
    return basket


@workflow
async def takes(ctx: Context, basket: Basket, tags: set[str] | None) -> Basket:
    return basket


@workflow
async def returns(ctx: Context) -> Basket:
    return EMPTIED


@workflow
async def carries(ctx: Context, way: str, basket: Basket) -> Basket:
    match way:
        case "step":
            basket = await ctx.step(echo, EMPTIED)
        case "child":
            basket = await ctx.child(takes, "takes-emptied", EMPTIED, None)
        case "refused-child":
            with suppress(PayloadMismatch):  # A set is not simple, so the release validated this.
                return await ctx.child(takes, "takes-full", EMPTIED, {"gift"})
            basket = await ctx.child(takes, "takes-full", FULL, {"gift"})
        case "child-result":
            basket = await ctx.child(returns, "returns")
        case "continue":
            return ctx.continue_as_new("input", EMPTIED)
        case "refused-continue":
            with suppress(PayloadMismatch):  # It also validated arguments that are passed by name.
                return ctx.continue_as_new("input", basket=EMPTIED)
        case "signal":
            basket = await ctx.wait_for(put)
        case "update":

            @ctx.on_update(empty)
            async def on_empty(_: None) -> Basket:
                return EMPTIED

    await ctx.wait_for("go")
    return basket


WORKFLOWS = [takes, returns, carries]


def is_at_rest(info):
    names = {op.name for op in info.pending}
    return info.held or info.closed_at or names & {"go", "put", "takes as takes-emptied"}


async def main(directory: str) -> None:
    async with Engine.open(directory, workflows=WORKFLOWS) as engine:
        for way in RESULTS:
            run = await engine.start(carries, way, way, EMPTIED if way == "input" else FULL)
            await until(run.describe, is_at_rest, every_s=0.01)
        await engine.get(carries, "signal").signal(put, EMPTIED)
        with suppress(DecodeError):  # The release could not read the result that it stored.
            await engine.get(carries, "update").update(empty, None, update_id="once")


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
