"""The calls that were sent to another process, from their number to their end."""

import asyncio
from collections.abc import Callable

from fusee.client.waiters import fail_in_batches
lazy from fusee.base.errors import EngineError


class RequestLost(Exception):
    """No answer will come. `may_have_begun` says whether the call may have been executed."""

    def __init__(self, may_have_begun: bool) -> None:
        super().__init__()
        self.may_have_begun = may_have_begun


class TooManyRequests(Exception):
    """Too many calls or bytes are already in flight; nothing was sent."""


class PendingCall[R]:
    """One call that is waiting for its answer."""

    __slots__ = ("future", "parts", "slot")

    def __init__(self, slot: int, future: asyncio.Future[R]) -> None:
        self.slot = slot
        self.future = future
        self.parts = bytearray()
        """The parts received so far of an answer that is larger than a frame."""


class PendingCalls[R]:
    """Numbers calls, and ends each with an answer of type `R`, a loss or a cancellation.

    `forget` gets the slot and the number of a call that its caller has cancelled. A process with
    only one peer leaves all slots at 0.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, forget: Callable[[int, int], None]) -> None:
        self._loop = loop
        self._forget = forget
        self._calls: dict[int, PendingCall[R]] = {}
        self._last_number = 0
        self.size_bytes = 0

    def new_number(self) -> int:
        """Return a number that no earlier call has had."""
        self._last_number += 1
        return self._last_number

    async def wait(self, number: int, size_bytes: int, slot: int = 0) -> R:
        """Return the answer to a call that has just been sent. Raises `RequestLost`."""
        future: asyncio.Future[R] = self._loop.create_future()
        self._calls[number] = PendingCall(slot, future)
        self.size_bytes += size_bytes
        try:
            return await future
        except asyncio.CancelledError:
            # Otherwise it was lost or answered at the same time.
            if future.cancelled() and number in self._calls:
                self._forget(slot, number)
            raise
        finally:
            self._calls.pop(number, None)
            self.size_bytes -= size_bytes

    def waiting(self, number: int, slot: int = 0) -> PendingCall[R] | None:
        """Return the call to which an answer belongs, or None if the answer is late."""
        call = self._calls.get(number)
        return call if call is not None and call.slot == slot and not call.future.done() else None

    def fail_lost(self, is_lost: Callable[[int], bool]) -> None:
        """Fail the calls to each slot for which `is_lost` is true, with `RequestLost`."""
        numbers = [number for number, call in self._calls.items() if is_lost(call.slot)]
        lost = [self._calls.pop(number).future for number in numbers]
        fail_in_batches(self._loop, lost, lambda: RequestLost(may_have_begun=True))

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        for call in self._calls.values():
            if not call.future.done():
                call.future.set_exception(error)
