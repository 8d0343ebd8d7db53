"""The session over which the owner of remote steps talks to their broker."""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context
from itertools import count
from typing import Any

from fusee.api.requests import FOR_POOLS, Caller, OfferEventsRequest, OffersRequest, Request
from fusee.base.errors import EngineStopped, FuseeError
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.base.logging import logger
lazy from fusee.wire.calls import Offer, OfferEvent

LOGGER = logger("fusee")
BATCH_MAX = 5_000
RETRY_S = 0.05
"""The pause after a call that has failed."""


class BrokerLink:
    """A session with the broker: offers go there, and events come back, once and in order."""

    def __init__(
        self,
        caller: Caller,
        loop: asyncio.AbstractEventLoop,
        entropy: Callable[[int], bytes],
        on_event: Callable[[OfferEvent], None],
        on_lost: Callable[[], None],
    ) -> None:
        self._caller = caller
        self._loop = loop
        self._entropy = entropy
        self._on_event = on_event
        self._on_lost = on_lost
        self._unsent: deque[Offer] = deque()
        self._tasks: list[asyncio.Task[None]] = []
        self._has_unsent: asyncio.Future[None] | None = None
        self._seen = 0
        self.is_needed = False
        """Whether the broker has any offer. If not, the session ends when it has been silent."""

    def send(self, offer: Offer) -> None:
        """Send an offer with the next batch. This begins a session if there is none."""
        self.is_needed = True
        self._unsent.append(offer)
        if not self._tasks:
            self._spawn(self._send_batches(self._entropy(16).hex()))
        elif self._has_unsent is not None and not self._has_unsent.done():
            self._has_unsent.set_result(None)

    def reset(self) -> None:
        """End the session, and drop what it has not sent."""
        for task in self._tasks:
            task.cancel()
        self._tasks, self._seen = [], 0
        self._unsent.clear()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        context = Context()
        context.run(FOR_POOLS.set, True)
        self._tasks.append(self._loop.create_task(work, name="fusee-call", context=context))

    async def _send_batches(self, session: str) -> None:
        for batch in count(1):
            if not self._unsent:
                self._has_unsent = self._loop.create_future()
                await self._has_unsent
            request = OffersRequest(session, batch, self._next_batch(), self._seen)
            if (events := await self._call(request)) is None:
                break
            self._deliver(events)
            if batch == 1:
                self._spawn(self._receive(session))
        self._begin_again()

    def _next_batch(self) -> list[Offer]:
        offers = [self._unsent.popleft()]
        size_bytes = len(offers[0].call)
        while self._unsent and len(offers) < BATCH_MAX:
            size_bytes += len(self._unsent[0].call) + len(self._unsent[0].step) + 200
            if size_bytes > PAYLOAD_BYTES_MAX:
                break
            offers.append(self._unsent.popleft())
        return offers

    async def _receive(self, session: str) -> None:
        while (events := await self._call(OfferEventsRequest(session, self._seen))) is not None:
            if not (events or self.is_needed or self._unsent or self._is_sending):
                break
            self._deliver(events)
        self._begin_again()

    def _deliver(self, events: list[OfferEvent]) -> None:
        for event in events:
            if event.index == self._seen + 1:  # Both kinds of answer may have an event.
                self._seen += 1
                self._on_event(event)

    @property
    def _is_sending(self) -> bool:
        return self._has_unsent is None or self._has_unsent.done()

    def _begin_again(self) -> None:
        self.reset()
        self._on_lost()

    async def _call[T](self, request: Request[T]) -> T:
        """Repeat a request until it has an answer. The broker executes it only once."""
        while True:
            try:
                return await self._caller.call(request)
            except EngineStopped:
                raise asyncio.CancelledError from None
            except FuseeError as error:
                LOGGER.diagnose(
                    "broker-failed",
                    "remote steps wait, because their broker has failed: %s",
                    error,
                    subject=str(error),
                )
                await asyncio.sleep(RETRY_S)
