"""A shop with runs in every state, for the tests and the screenshots of the web UI."""

from __future__ import annotations

import asyncio
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from decimal import Decimal

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, Retry, SearchKey, Signal, WebConfig, workflow
from tests.support.waiting import wait_until

approved = Signal[bool]("approved")
customer = SearchKey[str]("Customer")
gateway = fusee.Limit("payment-gateway", 8)
invoices = fusee.Queue("invoices", concurrency=20)
failures: dict[str, int] = {}
"""By SKU, how many further attempts of `charge_card` fail."""
pace_s = [0.0]
"""The unit of time of the steps. Only the screenshots want them to take time."""


@dataclass
class Order:
    sku: str
    total: Decimal


async def work(units: float) -> None:
    await asyncio.sleep(units * pace_s[0])


async def reserve_stock(sku: str) -> str:
    await work(2)
    return f"hold-{sku}"


async def score_risk(total: Decimal) -> float:
    await work(3.5)
    return 0.02


@fusee.step(limit=gateway, retry=Retry(attempts=3, initial=0.01))
async def charge_card(order: Order) -> dict[str, str]:
    await work(2)
    if failures.get(order.sku):
        failures[order.sku] -= 1
        raise ConnectionError("the payment gateway answered with 503")
    return {"charge": "ch_81f2", "amount": str(order.total)}


async def send_receipt() -> None:
    await work(1.5)


@workflow
async def shipment(ctx: Context, sku: str) -> str:
    await ctx.step("print_label", work, 4)
    return "parcel-7731"


@workflow
async def checkout(ctx: Context, order: Order) -> dict[str, str]:
    ctx.set_search(customer.set("c-2041"))
    await asyncio.gather(ctx.step(reserve_stock, order.sku), ctx.step(score_risk, order.total))
    if order.total > 100 and not await ctx.wait_for(approved):
        raise PermissionError("the order was not approved")
    charge = await ctx.step(charge_card, order)
    parcel, _ = await asyncio.gather(
        ctx.child(shipment, f"{ctx.info.id}-shipment", order.sku), ctx.step(send_receipt)
    )
    return {**charge, "parcel": parcel}


def refund_workflow(first_step):
    @workflow(name="refund")
    async def refund(ctx: Context) -> None:
        await ctx.step(first_step, work, 0)
        await ctx.wait_for(approved)

    return refund


@workflow
async def counting(ctx: Context, steps: int) -> None:
    for number in range(steps):
        await ctx.step(f"count-{number + 1}", work, 0)


WORKFLOWS = [checkout, shipment, counting, refund_workflow("notify_customer")]
SMALL, LARGE = Order("tea", Decimal("9.90")), Order("espresso-machine", Decimal("649.00"))


def start_waiting(engine, workflow_id):
    """Start a checkout, and return it once it waits for its approval."""
    run = engine.sync.start(checkout, workflow_id, LARGE)
    wait_until(lambda: [one.kind for one in run.describe().pending] == ["wait"])
    return run


def run_failing(engine, workflow_id):
    failures["mug"] = 3
    with suppress(fusee.WorkflowFailed):
        engine.sync.run(checkout, workflow_id, Order("mug", Decimal(14)))
    return engine.sync.get(checkout, workflow_id)


@contextmanager
def served_ui(directory=":memory:", *, web=None, **settings):
    """Yield an engine that serves the UI with actions, and its port."""
    (port,) = free_ports(1)
    web = web or WebConfig(actions=True)
    settings = {"ui": f"127.0.0.1:{port}", "web": web, **settings}
    with Engine.open(directory, workflows=WORKFLOWS, **settings) as engine:
        yield engine, port


@contextmanager
def filled_shop(directory):
    """Like `served_ui`, with a held, a failed, a waiting and some completed runs."""
    old = refund_workflow("reverse_charge")
    with Engine.open(directory, workflows=[old]) as engine:
        run = engine.sync.start(old, "refund-311")
        wait_until(lambda: [one.kind for one in run.describe().pending] == ["wait"])
    with served_ui(directory) as (engine, port):
        engine.sync.get(old, "refund-311").signal(approved, True)
        wait_until(lambda: engine.sync.get(old, "refund-311").describe().held)
        engine.sync.run(checkout, "order-1040", SMALL)
        run_failing(engine, "order-1041")
        failures[LARGE.sku] = 2
        run = start_waiting(engine, "order-1042")
        time.sleep(5 * pace_s[0])
        run.signal(approved, True)
        run.result()
        start_waiting(engine, "order-1043").signal("coupon", "WINTER")
        engine.sync.schedules.put("nightly-count", fusee.Cron("30 2 29 2 *", "UTC"), counting, 1)
        engine.sync.get(counting, engine.sync.schedules.trigger("nightly-count")).result()
        yield engine, port
