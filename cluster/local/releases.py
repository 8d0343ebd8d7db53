"""A replica of the shop with the deploy check, in the release that `FUSEE_BUILD` names.

Each release also has pre-orders, which stay open until their product is in stock. Release 2 screens
them in a new first step, which their journals lack. Release 3 does the same under a patch.

Every replica serves the pool in which the steps of checkouts run.
"""

from __future__ import annotations

import os
from typing import Any

from cluster.local.replica import serve
from cluster.local.step_log import NoteSteps
from examples.checkout import shop
from examples.checkout.orders import Order
from fusee import Cluster, Context, Engine, workflow

FIRST, BAD, GOOD = "release-1", "release-2", "release-3"
IN_STOCK = "in-stock"
POOL = "shop"


@workflow(name="checkout")
async def pooled_checkout(ctx: Context, order: Order) -> shop.Receipt:
    """Run the shop's checkout, with each step on whichever replica has room."""
    return await shop.checkout.fn(ctx.options(pool=POOL), order)


async def reserve(name: str) -> str:
    """Reserve the product of a pre-order."""
    return f"reserved for {name}"


async def screen(name: str) -> bool:
    """Look for fraud."""
    return bool(name)


@workflow
async def preorder(ctx: Context) -> str:
    """Reserve a product, and wait until it is in stock."""
    reservation = await ctx.step(reserve, ctx.info.id)
    await ctx.wait_for(IN_STOCK)
    return reservation


@workflow(name="preorder")
async def screened_preorder(ctx: Context) -> str:
    """Screen every pre-order first, also those that have begun without that step."""
    await ctx.step(screen, ctx.info.id)
    return await preorder.fn(ctx)


@workflow(name="preorder")
async def patched_preorder(ctx: Context) -> str:
    """Screen only the new pre-orders."""
    if ctx.patched("screen"):
        await ctx.step(screen, ctx.info.id)
    return await preorder.fn(ctx)


PREORDERS = {FIRST: preorder, BAD: screened_preorder, GOOD: patched_preorder}


def open_release(directory: str, workflows: list[Any], cluster: Cluster) -> Engine:
    """Return the engine of this process's release."""
    build = os.environ.get("FUSEE_BUILD", FIRST)
    others = [one for one in workflows if one is not shop.checkout]
    engine = Engine.open(
        directory,
        workflows=[*others, pooled_checkout, PREORDERS[build]],
        cluster=cluster,
        on_stop="exit",
        build=build,
        interceptors=[NoteSteps(cluster.me)],
    )
    engine.serve(POOL, steps=[shop.price, shop.charge, shop.ship, shop.refund], slots=16)
    return engine


if __name__ == "__main__":
    serve(open_release)
