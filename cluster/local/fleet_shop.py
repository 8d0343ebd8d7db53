"""The Python part of the demo of fleets. The `FUSEE_*` variables name its servers and its fleet.

python -m cluster.local.fleet_shop PORT     a worker that runs checkouts, with the shop's web server
python -m cluster.local.fleet_shop          a client that serves the pool, and has no workflow
"""

from __future__ import annotations

import asyncio
import os
import sys
from typing import TypedDict

import uvicorn

from cluster.local.app import app_around
from cluster.local.children import end_with_parent
from cluster.local.step_log import NoteSteps
from examples.checkout.orders import Order
from examples.checkout.shop import Receipt, charge, price, refund, review
from fusee import Context, Engine, workflow

POOL = "payments"


class Paid(TypedDict):
    """An order and the payment service's ID for its charge."""

    order: str
    charge: str


@workflow
async def shipment(ctx: Context, paid: Paid) -> str:
    """Declare the workflow that examples/typescript_shop/src/warehouse.ts implements."""
    raise NotImplementedError


@workflow
async def checkout(ctx: Context, order: Order) -> Receipt:
    """Charge an order in the pool. Have the warehouse ship it after a review, or else refund it."""
    quote = await ctx.step(price, order)
    charge_id = await ctx.options(pool=POOL).step(charge, order.id, quote)
    if await ctx.wait_for(review, timeout="3s", default=False):
        paid = Paid(order=order.id, charge=charge_id)
        return Receipt(charge_id, await ctx.child(shipment, f"ship-{order.id}", paid), shipped=True)
    return Receipt(charge_id, await ctx.step(refund, order.id, charge_id), shipped=False)


def open_engine(*, is_worker: bool) -> Engine:
    """Return an engine that notes its steps."""
    interceptors = [NoteSteps(os.environ["FUSEE_WORKER_NAME"])]
    workflows = [checkout] if is_worker else []
    return Engine.open(workflows=workflows, interceptors=interceptors, on_stop="exit")


async def serve_pool() -> None:
    """Charge orders until the process is killed."""
    async with open_engine(is_worker=False) as engine:
        engine.serve(POOL, steps=[charge], slots=8)
        await asyncio.Event().wait()


if __name__ == "__main__":
    end_with_parent()
    if sys.argv[1:]:
        app = app_around(lambda: open_engine(is_worker=True))
        port = int(sys.argv[1])
        uvicorn.run(app, host="127.0.0.1", port=port, log_level="warning", access_log=False)
    else:
        asyncio.run(serve_pool())
