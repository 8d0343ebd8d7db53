from django.db import transaction
from django.http import JsonResponse
from django.urls import path

from shop.models import Order
from shop.workflows import annotate, approved, checkout, db, split_order

engine = None
"""The tests put their engine here."""


def place(request, workflow):
    with transaction.atomic():
        order = Order.objects.create()
        db.start(workflow, f"order-{order.pk}", order.pk)
    return JsonResponse({"id": order.pk})


def approve(request, order_id):
    run = engine.sync.get(split_order, f"order-{order_id}")
    run.signal(approved)
    return JsonResponse({"parcels": run.result()})


def edit(request, order_id):
    with transaction.atomic():
        for text, debounce in request.POST.items():
            db.options(debounce=debounce).start(annotate, f"note-{order_id}", order_id, text)
    return JsonResponse({})


async def show(request, order_id):
    order = await Order.objects.aget(pk=order_id)
    return JsonResponse({"parcels": order.parcels, "note": order.note})


urlpatterns = [
    path("orders", place, {"workflow": checkout}),
    path("split-orders", place, {"workflow": split_order}),
    path("orders/<int:order_id>/approval", approve),
    path("orders/<int:order_id>/note", edit),
    path("orders/<int:order_id>", show),
]
