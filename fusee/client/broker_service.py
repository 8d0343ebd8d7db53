"""Connect the broker of remote steps to the calls and the timers of the engine that leads."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from fusee.api.requests import OfferEventsRequest, OffersRequest, PollStepsRequest, Request
from fusee.engine.steps.broker import TICKS_PER_LEASE, Broker
from fusee.wire.calls import OfferEvent, StepPollReply
lazy from fusee.base.measurements import PoolUsage
lazy from fusee.engine.steps.permits import PermitTable


class BrokerService:
    """Executes the requests of owners and step workers during one reign."""

    def __init__(
        self,
        answer: Callable[[asyncio.Future[None], None], None],
        wait_for: Callable[[asyncio.Future[None]], Awaitable[None]],
        lease_s: float,
        permits: PermitTable[Any],
    ) -> None:
        """`answer` and `wait_for` are those of the `LocalDispatcher`, whose end fails a wait."""
        self._broker = Broker(permits)
        self._answer = answer
        self._wait_for = wait_for
        self._loop = asyncio.get_running_loop()
        self._lease_s = lease_s
        self._timer: asyncio.TimerHandle | None = None

    async def call(self, request: Request[Any]) -> Any:
        """Execute one of the broker's requests."""
        if self._timer is None:
            self._arm()
        if isinstance(request, OffersRequest):
            return self._broker.offer(request.session, request.batch, request.offers, request.seen)
        if isinstance(request, OfferEventsRequest):
            return await self._events(request.session, request.seen)
        assert isinstance(request, PollStepsRequest), request
        return await self._poll(request)

    def usage(self) -> dict[str, PoolUsage]:
        """See `Broker.usage`."""
        return self._broker.usage(self._lease_s / TICKS_PER_LEASE)

    def close(self) -> None:
        """Stop the timer, and give up the broker's permits."""
        self._broker.close()
        if self._timer is not None:
            self._timer.cancel()

    async def _events(self, session: str, seen: int) -> list[OfferEvent] | None:
        future: asyncio.Future[None] = self._loop.create_future()
        events = self._broker.events(session, seen, partial(self._answer, future, None))
        if events != []:
            return events
        try:
            await self._wait_for(future)
        except asyncio.CancelledError:  # The owner has closed, or lost its connection.
            self._broker.end_session(session)
            raise
        return self._broker.events(session, seen)

    async def _poll(self, request: PollStepsRequest) -> StepPollReply:
        future: asyncio.Future[None] = self._loop.create_future()
        poll = self._broker.poll(request.poll, partial(self._answer, future, None))
        try:
            if not future.done():
                await self._wait_for(future)
        finally:
            self._broker.end_poll(poll)
        decided = [token for token, _ in request.poll.outcomes if token not in poll.undecided]
        return StepPollReply(
            self._lease_s, poll.calls, poll.stop, poll.status, poll.ended, poll.harmless, decided
        )

    def _arm(self) -> None:
        self._timer = self._loop.call_later(self._lease_s / TICKS_PER_LEASE, self._tick)

    def _tick(self) -> None:
        self._timer = None
        self._broker.tick()
        if not self._broker.is_idle:
            self._arm()
