"""The origin's side of forwarding: send a call to another replica, and wait for its answer.

Calls are numbered, and their count and size are bounded (CA-4). Each ends in one of three ways:

    send ──┬── answered
           ├── lost: the connection broke, or that replica is not the primary
           └── cancelled by the caller: the other replica is told to forget it
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Any

import msgspec

from fusee.api.envelopes import Answer, BadCall, Call, Forget, More, Part, Unread, decode, encode
from fusee.api.requests import Request, unreadable_answer
from fusee.base.errors import AlreadyFinished, AlreadyRunning, EngineError, PayloadTooLarge
from fusee.base.limits import (
    ADMIN_ANSWER_BYTES_MAX,
    FORWARDED_CALL_BYTES_MAX,
    FORWARDED_CALLS_MAX,
    WAITING_CALLS_MAX,
    WIRE_FRAME_BYTES_MAX,
)
from fusee.client.waiters import fail_in_batches
from fusee.values.failure.encode import decode_failure
from fusee.wire.calls import CallReply, CallTransport, ErrorReply, NotPrimaryReply
from fusee.wire.session import CHECKSUM_SIZE

CALL_BYTES_MAX = WIRE_FRAME_BYTES_MAX - CHECKSUM_SIZE
SEND_AGAIN_S = 0.005
"""The pause before a send is retried that found the connection's buffer full."""


class RequestLost(Exception):
    """No answer will come. `may_have_begun` says whether the call may have been executed."""

    def __init__(self, may_have_begun: bool) -> None:
        super().__init__()
        self.may_have_begun = may_have_begun


class TooManyRequests(Exception):
    """Too many calls or bytes are already in flight; nothing was sent."""


class _PendingCall:
    """One forwarded call that is waiting for its answer."""

    __slots__ = ("future", "is_unlimited", "parts", "size_bytes", "slot")

    def __init__(
        self,
        slot: int,
        size_bytes: int,
        is_unlimited: bool,
        future: asyncio.Future[CallReply | Unread],
    ) -> None:
        self.slot = slot
        self.size_bytes = size_bytes
        self.is_unlimited = is_unlimited
        self.future = future
        self.parts = bytearray()
        """The parts received so far of an answer that is larger than a frame."""


class PendingRequests:
    """The calls that this replica has forwarded and that are not answered yet."""

    def __init__(self, transport: CallTransport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._calls: dict[int, _PendingCall] = {}
        self._last_number = 0
        self._unlimited_count = 0
        """How many of them have no timeout, such as waits for a run's result."""
        self._bytes = 0
        self._unsent: deque[tuple[int, bytes]] = deque()
        """`Forget` and `More` messages that wait for buffer space; at most two for each call."""

    async def send_request(
        self, slot: int, request: Request[Any], timeout_s: float | None
    ) -> CallReply | Unread:
        """Send a request to a replica, and return its reply, which is never `NotPrimaryReply`.

        Raises `RequestLost` if no reply will come, and `TooManyRequests` if nothing could be sent.
        """
        self._last_number = number = self._last_number + 1
        timeout_ms = None if timeout_s is None else round(timeout_s * 1000)
        data = encode(Call(number, timeout_ms, request))
        if len(data) > CALL_BYTES_MAX:
            text = (
                f"the call has {len(data):,} bytes, but at most {CALL_BYTES_MAX:,} can be"
                " forwarded to the primary; send less"
            )
            raise PayloadTooLarge(text, len(data), CALL_BYTES_MAX, "call")
        call = _PendingCall(slot, len(data), timeout_s is None, self._loop.create_future())
        self._check_room(call)
        if not self._transport.send(slot, data):
            raise RequestLost(may_have_begun=False)
        self._count(call, 1)
        self._calls[number] = call
        try:
            reply = await call.future
        except asyncio.CancelledError:
            if call.future.cancelled():  # Otherwise it was lost or answered at the same time.
                self._send_reliably(slot, Forget(number))
            raise
        finally:
            del self._calls[number]
            self._count(call, -1)
        if isinstance(reply, NotPrimaryReply):
            raise RequestLost(reply.may_have_begun)
        return reply

    def _check_room(self, call: _PendingCall) -> None:
        if call.is_unlimited:
            is_full = self._unlimited_count >= WAITING_CALLS_MAX
        else:
            count = len(self._calls) - self._unlimited_count
            is_full = count >= FORWARDED_CALLS_MAX or (
                count > 0 and self._bytes + call.size_bytes > FORWARDED_CALL_BYTES_MAX
            )
        if is_full:
            raise TooManyRequests

    def _count(self, call: _PendingCall, change: int) -> None:
        self._bytes += change * call.size_bytes
        self._unlimited_count += change * call.is_unlimited

    # ------------------------------------------------------------ incoming messages

    def on_answer(self, slot: int, answer: Answer) -> None:
        """Complete the call that an answer belongs to. A late answer is ignored."""
        call = self._calls.get(answer.number)
        if call is not None and call.slot == slot and not call.future.done():
            call.future.set_result(answer.answered)

    def take_part(self, slot: int, part: Part) -> Answer | None:
        """Add a part of a large answer; return the answer once it is complete. Raises `BadCall`."""
        call = self._calls.get(part.number)
        if call is None or call.slot != slot:
            return None
        call.parts += part.data
        if len(call.parts) > ADMIN_ANSWER_BYTES_MAX:
            raise BadCall("an answer exceeds the size limit")
        if not part.is_last:
            self._send_reliably(slot, More(part.number))
            return None
        answer = decode(call.parts)
        if not isinstance(answer, Answer):
            raise BadCall("the parts do not form an answer")
        return answer

    def _send_reliably(self, slot: int, message: Forget | More) -> None:
        """Send a message, retrying while the buffer is full: a call would hang if it were lost."""
        if self._unsent or not self._transport.send(slot, encode(message)):
            self._unsent.append((slot, encode(message)))
            if len(self._unsent) == 1:
                self._loop.call_later(SEND_AGAIN_S, self._retry_unsent)

    def _retry_unsent(self) -> None:
        while self._unsent and self._transport.send(*self._unsent[0]):
            self._unsent.popleft()
        if self._unsent:
            self._loop.call_later(SEND_AGAIN_S, self._retry_unsent)

    def fail_lost(self, is_lost: Callable[[int], bool]) -> None:
        """Fail the calls to each slot for which `is_lost` is true, with `RequestLost`."""
        self._unsent = deque(one for one in self._unsent if not is_lost(one[0]))
        lost = [call.future for call in self._calls.values() if is_lost(call.slot)]
        fail_in_batches(self._loop, lost, lambda: RequestLost(may_have_begun=True))

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        self._unsent.clear()
        for call in self._calls.values():
            if not call.future.done():
                call.future.set_exception(error)


class RunAt(msgspec.Struct, frozen=True):
    """Identifies a run in a forwarded error, until `Engine` replaces it with a handle."""

    ordinal: int


def value_of(reply: CallReply | Unread) -> Any:
    """Return a successful reply, or raise the error that it carries."""
    if isinstance(reply, Unread):
        raise unreadable_answer(reply.text)
    if not isinstance(reply, ErrorReply):
        return reply
    error = decode_failure(reply.failure)
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        error.run = RunAt(reply.ordinal)
    raise error
