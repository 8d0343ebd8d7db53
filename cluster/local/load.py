"""Customers who place orders at a steady rate, whatever happens to the replicas.

The load is an open loop: each order is placed on schedule, even while earlier ones wait. A customer
who gets no answer or a 503 retries on the next replica with the same order ID. That is also the
request ID, so the order is placed only once.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import count, cycle
from typing import TYPE_CHECKING, Any

from cluster.local.web import Unreachable, ask
from examples.checkout import orders
from examples.checkout.worker import verdict

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Iterator, Sequence

    from cluster.local.links import Address
    from examples.checkout.orders import Order

PATIENCE_S = 300.0
"""How long a customer keeps retrying."""
PAUSE_S_MIN = 0.01
PAUSE_S_MAX = 0.5
WAITING_MAX = 2_000
"""The limit on unfinished orders. While it is reached, new orders are skipped."""


@dataclass
class Ledger:
    """The answers that customers received. An entry is written only after its answer arrived."""

    placed: set[str] = field(default_factory=set[str])
    acknowledged: set[str] = field(default_factory=set[str])
    receipts: dict[str, object] = field(default_factory=dict[str, object])
    """The JSON that each customer received as the result, not yet validated."""
    troubles: list[str] = field(default_factory=list[str])
    """The orders that ended without a receipt, each with the reason."""
    repeated: int = 0
    """The number of retried requests."""
    ack_ms: list[float] = field(default_factory=list[float])

    @property
    def waiting(self) -> int:
        """The number of orders that are still waiting for a result."""
        return len(self.placed) - len(self.receipts) - len(self.troubles)


class GaveUp(Exception):
    """A customer retried for too long."""


class Customers:
    """Places the orders."""

    def __init__(self, webs: Sequence[Address]) -> None:
        self.ledger = Ledger()
        self._webs = cycle(webs)
        self._is_over = asyncio.Event()

    @asynccontextmanager
    async def ordering(self, rate: float) -> AsyncGenerator[None]:
        """Place `rate` orders per second while the block runs.

        A normal exit waits until every order has a result. An exception cancels the customers.
        """
        flow = asyncio.create_task(self._order(rate))
        try:
            yield
            self._is_over.set()
            await flow
        finally:
            flow.cancel()
            await asyncio.gather(flow, return_exceptions=True)

    async def _order(self, rate: float) -> None:
        begun = time.monotonic()
        async with asyncio.TaskGroup() as customers:
            for number, order in enumerate(endless_orders()):
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(begun + number / rate):
                        await self._is_over.wait()
                        return
                if self.ledger.waiting < WAITING_MAX:
                    customers.create_task(self._customer(order))

    async def _customer(self, order: Order) -> None:
        ledger = self.ledger
        ledger.placed.add(order.id)
        begun = time.monotonic()
        try:
            await self._ask("POST", "/orders", order.__dict__)
            ledger.acknowledged.add(order.id)
            ledger.ack_ms.append((time.monotonic() - begun) * 1e3)
            agrees = verdict(order)
            if agrees is not None:
                await self._ask("POST", f"/orders/{order.id}/review", {"agrees": agrees})
            ledger.receipts[order.id] = await self._ask("GET", f"/orders/{order.id}")
        except GaveUp as trouble:
            ledger.troubles.append(f"{order.id}: {trouble}")

    async def _ask(self, method: str, path: str, body: object = None) -> Any:
        """Try the replicas in turn until one answers. Raises `GaveUp`."""
        deadline = time.monotonic() + PATIENCE_S
        pause_s = PAUSE_S_MIN
        while True:
            try:
                status, answer = await ask(next(self._webs), method, path, body)
                if status < 300:
                    return answer
                said = f"{method} {path}: {status} {answer}"
                if status != 503:
                    raise GaveUp(said)
            except Unreachable as error:
                said = str(error)
            if time.monotonic() > deadline:
                raise GaveUp(f"no success after {PATIENCE_S:g} s; last error: {said}")
            self.ledger.repeated += 1
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_S_MAX)


def endless_orders() -> Iterator[Order]:
    """Repeat the orders of the file endlessly, with new IDs."""
    known = orders.load()
    for number in count(1):
        yield replace(known[(number - 1) % len(known)], id=f"order-{number:06}")
