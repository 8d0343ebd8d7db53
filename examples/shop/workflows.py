"""The checkout of an order: price it, wait for approval if it is large, and take the payment."""

import json
import os
import urllib.error
import urllib.request
from http import HTTPStatus
from typing import Literal

from pydantic import BaseModel, Field

import fusee
from fusee import Context, NonRetryable, Retry, Signal, workflow

Product = Literal["tea", "cup", "kettle"]
PRICES_CENTS: dict[Product, int] = {"tea": 450, "cup": 1200, "kettle": 6900}
APPROVAL_ABOVE_CENTS = 50_000

approval = Signal[bool]("approval")


class Order(BaseModel):
    product: Product
    quantity: int = Field(ge=1, le=1000)


class Receipt(BaseModel):
    outcome: Literal["paid", "rejected", "declined"]
    total_cents: int
    payment: str | None = None


class Declined(NonRetryable):
    """The payment service has refused the payment, so another attempt is useless."""


async def price(order: Order) -> int:
    """Return the total. This is a step so that an order keeps its price when the list changes."""
    return PRICES_CENTS[order.product] * order.quantity


@fusee.step(retry=Retry(None, initial="200ms", max="1m"), timeout="30s")
def charge(total_cents: int) -> str:
    """Take the payment and return its reference. Without a payment service, issue an invoice.

    A step can run again after a crash or a failover. Its key stays the same, which lets the payment
    service charge only once.
    """
    key = fusee.current_step().key
    url = os.environ.get("SHOP_PAYMENTS_URL")
    if not url:
        return f"invoice {key}"
    request = urllib.request.Request(
        url,
        json.dumps({"cents": total_cents}).encode(),
        {"Content-Type": "application/json", "Idempotency-Key": key},
    )
    try:
        with urllib.request.urlopen(request, timeout=20) as response:
            return str(json.load(response)["id"])
    except urllib.error.HTTPError as error:
        error.close()
        if error.code == HTTPStatus.PAYMENT_REQUIRED:
            raise Declined(f"the payment of {total_cents} cents was declined") from None
        raise


@workflow
async def checkout(ctx: Context, order: Order) -> Receipt:
    total = await ctx.step(price, order)
    needs_approval = total > APPROVAL_ABOVE_CENTS
    if needs_approval and not await ctx.wait_for(approval, timeout="2d", default=False):
        return Receipt(outcome="rejected", total_cents=total)
    try:
        payment = await ctx.step(charge, total)
    except Declined:
        return Receipt(outcome="declined", total_cents=total)
    return Receipt(outcome="paid", total_cents=total, payment=payment)


WORKFLOWS = [checkout]
