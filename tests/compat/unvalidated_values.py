"""Runs that pass on an attrs instance which no longer passes its validator.

Release 0.3.0 has begun them, and stored most of the values unchecked.
"""

from contextlib import suppress

import attrs

from fusee import Context, PayloadMismatch, Signal, Update, workflow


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
