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
from fusee.client.pending_calls import PendingCalls, RequestLost, TooManyRequests
from fusee.values.failure.encode import decode_failure
from fusee.wire.calls import CallReply, CallTransport, ErrorReply, NotPrimaryReply
from fusee.wire.session import CHECKSUM_SIZE

CALL_BYTES_MAX = WIRE_FRAME_BYTES_MAX - CHECKSUM_SIZE
SEND_AGAIN_S = 0.005
"""The pause before a send is retried that found the connection's buffer full."""


class PendingRequests:
    """The calls that this replica has forwarded and that are not answered yet."""

    def __init__(self, transport: CallTransport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._calls: PendingCalls[CallReply | Unread] = PendingCalls(
            loop, lambda slot, number: self._send_reliably(slot, Forget(number))
        )
        self._counts = {False: 0, True: 0}
        """How many calls have a timeout, and how many have none, such as waits for a result."""
        self._unsent: deque[tuple[int, bytes]] = deque()
        """`Forget` and `More` messages that wait for buffer space; at most two for each call."""

    async def send_request(
        self, slot: int, request: Request[Any], timeout_s: float | None
    ) -> CallReply | Unread:
        """Send a request to a replica, and return its reply, which is never `NotPrimaryReply`.

        Raises `RequestLost` if no reply will come, and `TooManyRequests` if nothing could be sent.
        """
        number, is_unlimited = self._calls.new_number(), timeout_s is None
        timeout_ms = None if timeout_s is None else round(timeout_s * 1000)
        data = encode(Call(number, timeout_ms, request))
        if len(data) > CALL_BYTES_MAX:
            text = (
                f"the call has {len(data):,} bytes, but at most {CALL_BYTES_MAX:,} can be"
                " forwarded to the primary; send less"
            )
            raise PayloadTooLarge(text, len(data), CALL_BYTES_MAX, "call")
        self._check_room(len(data), is_unlimited=is_unlimited)
        if not self._transport.send(slot, data):
            raise RequestLost(may_have_begun=False)
        self._counts[is_unlimited] += 1
        try:
            reply = await self._calls.wait(number, len(data), slot)
        finally:
            self._counts[is_unlimited] -= 1
        if isinstance(reply, NotPrimaryReply):
            raise RequestLost(reply.may_have_begun)
        return reply

    def _check_room(self, size_bytes: int, *, is_unlimited: bool) -> None:
        count = self._counts[is_unlimited]
        if is_unlimited:
            is_full = count >= WAITING_CALLS_MAX
        else:
            is_full = count >= FORWARDED_CALLS_MAX or (
                count > 0 and self._calls.size_bytes + size_bytes > FORWARDED_CALL_BYTES_MAX
            )
        if is_full:
            raise TooManyRequests

    # ------------------------------------------------------------ incoming messages

    def on_answer(self, slot: int, answer: Answer) -> None:
        """Complete the call that an answer belongs to. A late answer is ignored."""
        if (call := self._calls.waiting(answer.number, slot)) is not None:
            call.future.set_result(answer.answered)

    def take_part(self, slot: int, part: Part) -> Answer | None:
        """Add a part of a large answer; return the answer once it is complete. Raises `BadCall`."""
        if (call := self._calls.waiting(part.number, slot)) is None:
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
        self._calls.fail_lost(is_lost)

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        self._unsent.clear()
        self._calls.stop(error)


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
