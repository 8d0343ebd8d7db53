"""The origin's side of forwarding: send a call to another replica, and wait for its answer.

Calls are numbered, and their count and size are bounded (CA-4). Each ends in one of three ways:

    send ──┬── answered
           ├── lost: the connection broke, or that replica is not the primary
           └── cancelled by the caller: the other replica is told to forget it
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import TYPE_CHECKING, Any, cast

import msgspec

from fusee.api.envelopes import Answer, BadCall, Call, Forget, More, Part, Unread, decode, encode
from fusee.api.requests import unreadable_answer
from fusee.base.errors import AlreadyFinished, AlreadyRunning, EngineError, PayloadTooLarge
from fusee.base.limits import (
    ADMIN_ANSWER_BYTES_MAX,
    CALLS_AWAY_BYTES_MAX,
    CALLS_AWAY_MAX,
    WAITING_CALLS_MAX,
    WIRE_FRAME_BYTES_MAX,
)
from fusee.client.waiters import fail_in_batches
from fusee.record.failure.encode import decode_failure
from fusee.wire.calls import ErrorReply, NotPrimaryReply
from fusee.wire.session import CHECKSUM_SIZE

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.api.envelopes import Unread
    from fusee.api.requests import AnyRequest, Request
    from fusee.wire.calls import CallReply, CallTransport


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


class _Away:
    """One forwarded call that is waiting for its answer."""

    __slots__ = ("future", "is_patient", "parts", "size_bytes", "slot")

    def __init__(
        self,
        slot: int,
        size_bytes: int,
        is_patient: bool,
        future: asyncio.Future[CallReply | Unread],
    ) -> None:
        self.slot = slot
        self.size_bytes = size_bytes
        self.is_patient = is_patient
        self.future = future
        self.parts = bytearray()
        """The parts received so far of an answer that is larger than a frame."""


class PendingRequests:
    """The calls that this replica has forwarded and that are not answered yet."""

    def __init__(self, transport: CallTransport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._away: dict[int, _Away] = {}
        self._last = 0
        self._patient_count = 0
        """How many of them have no timeout, such as waits for a run's result."""
        self._bytes = 0
        self._unsaid: deque[tuple[int, bytes]] = deque()
        """`Forget` and `More` messages that wait for buffer space; at most two for each call."""

    async def ask(
        self, slot: int, asked: Request[Any], timeout_s: float | None
    ) -> CallReply | Unread:
        """Send a request to a replica, and return its reply, which is never `NotPrimaryReply`.

        Raises `RequestLost` if no reply will come, and `TooManyRequests` if nothing could be sent.
        """
        self._last = number = self._last + 1
        timeout_ms = None if timeout_s is None else round(timeout_s * 1000)
        data = encode(Call(number, timeout_ms, cast("AnyRequest", asked)))
        if len(data) > CALL_BYTES_MAX:
            text = f"the call has {len(data):,} bytes, and {CALL_BYTES_MAX:,} travel to the primary"
            raise PayloadTooLarge(text, len(data), CALL_BYTES_MAX, "call")
        away = _Away(slot, len(data), timeout_s is None, self._loop.create_future())
        self._check_room(away)
        if not self._transport.send(slot, data):
            raise RequestLost(may_have_begun=False)
        self._count(away, 1)
        self._away[number] = away
        try:
            answered = await away.future
        except asyncio.CancelledError:
            if away.future.cancelled():  # Otherwise it was lost or answered at the same time.
                self._insist(slot, Forget(number))
            raise
        finally:
            del self._away[number]
            self._count(away, -1)
        if isinstance(answered, NotPrimaryReply):
            raise RequestLost(answered.may_have_begun)
        return answered

    def _check_room(self, away: _Away) -> None:
        if away.is_patient:
            is_full = self._patient_count >= WAITING_CALLS_MAX
        else:
            count = len(self._away) - self._patient_count
            is_full = count >= CALLS_AWAY_MAX or (
                count > 0 and self._bytes + away.size_bytes > CALLS_AWAY_BYTES_MAX
            )
        if is_full:
            raise TooManyRequests

    def _count(self, away: _Away, change: int) -> None:
        self._bytes += change * away.size_bytes
        self._patient_count += change * away.is_patient

    # ------------------------------------------------------------ what is heard

    def answered(self, slot: int, answer: Answer) -> None:
        """Complete the call that an answer belongs to. A late answer is ignored."""
        away = self._away.get(answer.number)
        if away is not None and away.slot == slot and not away.future.done():
            away.future.set_result(answer.answered)

    def take_part(self, slot: int, part: Part) -> Answer | None:
        """Add a part of a large answer; return the answer once it is complete. Raises `BadCall`."""
        away = self._away.get(part.number)
        if away is None or away.slot != slot:
            return None
        away.parts += part.data
        if len(away.parts) > ADMIN_ANSWER_BYTES_MAX:
            raise BadCall("an answer without end")
        if not part.is_last:
            self._insist(slot, More(part.number))
            return None
        answer = decode(away.parts)
        if not isinstance(answer, Answer):
            raise BadCall("the parts of an answer are none")
        return answer

    def _insist(self, slot: int, said: Forget | More) -> None:
        """Send a message, retrying while the buffer is full: a call would hang if it were lost."""
        if self._unsaid or not self._transport.send(slot, encode(said)):
            self._unsaid.append((slot, encode(said)))
            if len(self._unsaid) == 1:
                self._loop.call_later(SEND_AGAIN_S, self._say_rest)

    def _say_rest(self) -> None:
        while self._unsaid and self._transport.send(*self._unsaid[0]):
            self._unsaid.popleft()
        if self._unsaid:
            self._loop.call_later(SEND_AGAIN_S, self._say_rest)

    def lose(self, is_lost: Callable[[int], bool]) -> None:
        """Fail with `RequestLost` the calls that were sent to the slots for which `is_lost` holds.
        """
        self._unsaid = deque(one for one in self._unsaid if not is_lost(one[0]))
        lost = [away.future for away in self._away.values() if is_lost(away.slot)]
        fail_in_batches(self._loop, lost, lambda: RequestLost(may_have_begun=True))

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        self._unsaid.clear()
        for away in self._away.values():
            if not away.future.done():
                away.future.set_exception(error)


class RunAt(msgspec.Struct, frozen=True):
    """Identifies a run in a forwarded error, until `Engine` replaces it with a handle."""

    ordinal: int


def value_of(answered: CallReply | Unread) -> Any:
    """Return a successful reply, or raise the error that it carries."""
    if isinstance(answered, Unread):
        raise unreadable_answer(answered.text)
    if not isinstance(answered, ErrorReply):
        return answered
    error = decode_failure(answered.failure)
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        error.run = RunAt(answered.ordinal)
    raise error
