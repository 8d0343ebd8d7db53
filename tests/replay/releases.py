"""Releases of a small application, for tests of the deploy check."""

from __future__ import annotations

import fusee

SECRET = "card-4242-4242"
calls: list[str] = []


@fusee.step
async def reserve(item: str) -> str:
    calls.append("reserve")
    return item


@fusee.step
async def screen(item: str) -> str:
    calls.append("screen")
    return item


@fusee.workflow(name="order")
async def first(ctx: fusee.Context, item: str) -> str:
    await ctx.step(reserve, item)
    await ctx.wait_for("gift" if item == "gift" else "paid")
    return item


@fusee.workflow(name="order")
async def harmless(ctx: fusee.Context, item: str) -> str:
    ctx.log.warning("this line is an output")
    await ctx.step(reserve, item)
    await ctx.wait_for("gift" if item == "gift" else "paid")
    return await ctx.step(screen, item)


@fusee.workflow(name="order")
async def reordered(ctx: fusee.Context, item: str) -> str:
    await ctx.step(screen, item)
    await ctx.step(reserve, item)
    await ctx.wait_for("gift" if item == "gift" else "paid")
    return item


@fusee.workflow(name="order")
async def without_gifts(ctx: fusee.Context, item: str) -> str:
    await ctx.step(reserve, item)
    await ctx.wait_for("paid")
    return item


@fusee.workflow(name="order")
async def raising(ctx: fusee.Context, item: str) -> str:
    await ctx.step(reserve, item)
    raise ValueError(f"cannot ship {item}")


@fusee.workflow(name="order", version="2")
async def second(ctx: fusee.Context, item: str) -> str:
    await ctx.wait_for("paid")
    return item


@fusee.workflow
async def report(ctx: fusee.Context) -> None:
    pass
