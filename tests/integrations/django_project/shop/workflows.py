from django.db import close_old_connections, transaction
from django.db.models import F

import fusee
from fusee.integrations.django import Database
from shop.models import Order

db = Database()
packed = fusee.Stream[int]("packed")
approved = fusee.Signal[None]("approved")


@db.step
def ship(order_id: int) -> None:
    Order.objects.filter(pk=order_id).update(parcels=F("parcels") + 1)


@db.step
def write_note(order_id: int, text: str) -> None:
    Order.objects.filter(pk=order_id).update(note=text)


def count_parcels(order_id: int) -> int:
    """A step that is not transactional."""
    try:
        return Order.objects.get(pk=order_id).parcels
    finally:
        if not transaction.get_connection().in_atomic_block:
            close_old_connections()


@fusee.workflow
async def checkout(ctx: fusee.Context, order_id: int) -> int:
    await ctx.step(ship, order_id)
    return await ctx.step(count_parcels, order_id)


@fusee.workflow
async def split_order(ctx: fusee.Context, order_id: int) -> int:
    await ctx.step(ship, order_id)
    await packed.write(1)
    await ctx.wait_for(approved)
    await ctx.step(ship, order_id)
    return await ctx.step(count_parcels, order_id)


@fusee.workflow
async def annotate(ctx: fusee.Context, order_id: int, text: str) -> str:
    await ctx.step(write_note, order_id, text)
    return text


WORKFLOWS = [checkout, split_order, annotate]
