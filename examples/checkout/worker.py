"""The shop's process: opens the engine and processes the orders, a few dozen at a time.

The worker behaves the same on its first start and after a crash. It starts every order again, and
Fusee joins an order that is running or returns the result of one that has finished.

    python -m examples.checkout.worker DATA      reports events as JSON, one on each line
"""

from __future__ import annotations

import asyncio
import json
import os
import random
import sys
import threading
import time
import zlib
from contextlib import suppress
from typing import TYPE_CHECKING

from examples.checkout import orders
from examples.checkout.shop import Receipt, checkout, review
from fusee import AlreadyFinished, Engine, FuseeError, WorkflowFailed, WorkflowFinished

if TYPE_CHECKING:
    from examples.checkout.orders import Order
    from fusee import Run

IN_FLIGHT = 30
REVIEW_AFTER_S_MAX = 0.15


def say(event: str, **more: object) -> None:
    print(json.dumps({"event": event, **more}), flush=True)


def verdict(order: Order) -> bool | None:
    """Return the simulated review: usually approval, sometimes rejection, sometimes None."""
    mood = zlib.crc32(order.id.encode()) % 10
    return True if mood < 7 else False if mood < 8 else None


async def give_review(run: Run[Receipt], order: Order) -> None:
    decision = verdict(order)
    if decision is None:
        return
    await asyncio.sleep(random.uniform(0, REVIEW_AFTER_S_MAX))
    with suppress(WorkflowFinished):  # The order has already finished.
        # After a crash the signal is sent again with the same ID, and the run sees it once.
        await run.signal(review, decision, signal_id=f"review-{order.id}")


async def work_on(engine: Engine, order: Order, slots: asyncio.Semaphore) -> None:
    async with slots:
        try:
            shop = engine.options(on_conflict="use_existing", reuse="reject")
            run = await shop.start(checkout, order.id, order)
            say("joined" if not run.started_by_me else "started", order=order.id)
            await give_review(run, order)
        except AlreadyFinished:
            run = engine.get(checkout, order.id)
        try:
            receipt = await run.result()
        # The other orders continue, and the checks report this one.
        except WorkflowFailed as error:
            say("failed", order=order.id, text=f"{error}: {error.__cause__}")
        else:
            say("done", order=order.id, shipped=receipt.shipped)


async def main(data: str) -> None:
    begun = time.perf_counter()
    async with Engine.open(data, workflows=[checkout]) as engine:
        say("open", ms=round((time.perf_counter() - begun) * 1000, 1))
        slots = asyncio.Semaphore(IN_FLIGHT)
        async with asyncio.TaskGroup() as group:
            for order in orders.load():
                group.create_task(work_on(engine, order, slots))


def end_with_parent() -> None:
    """Exit as soon as the parent does. It holds our standard input open until then."""
    sys.stdin.read()
    os._exit(1)


if __name__ == "__main__":
    threading.Thread(target=end_with_parent, daemon=True).start()
    try:
        asyncio.run(main(sys.argv[1]))
    except* FuseeError as errors:  # Every order fails with the same error, so print only one.
        sys.exit(f"the engine stopped: {errors.exceptions[0]!r}")
