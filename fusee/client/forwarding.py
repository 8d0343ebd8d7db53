"""Calls on their way to another replica: numbered, bounded (CA-4), each with one answer or none.

ask ──> sent ──┬── answered
               ├── lost: the connection broke, another primary leads, or nobody listened
               └── given up by who waits: the other side is told to forget it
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
"""How often something is tried that finds no room on its way."""


class RequestLost(Exception):
    """No answer will come. `may_have_begun` says whether the call may have been carried out."""

    def __init__(self, may_have_begun: bool) -> None:
        super().__init__()
        self.may_have_begun = may_have_begun


class TooManyRequests(Exception):
    """Too much is on its way already; nothing was sent."""


class _Away:
    """One call on its way."""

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
        """What has come of an answer that is larger than a frame."""


class PendingRequests:
    """What this replica has asked of others and has no answer to."""

    def __init__(self, transport: CallTransport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._away: dict[int, _Away] = {}
        self._last = 0
        self._patient_count = 0
        """How many of them wait for the end of a run, which may take for ever."""
        self._bytes = 0
        self._unsaid: deque[tuple[int, bytes]] = deque()
        """What must arrive and has found no room yet: two words for each call at most."""

    async def ask(
        self, slot: int, asked: Request[Any], timeout_s: float | None
    ) -> CallReply | Unread:
        """Ask a replica; return its answer, which is never `NotPrimaryReply`.

        Raises `RequestLost`, and `TooManyRequests` when too much is on its way; nothing was sent
        then.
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
            if away.future.cancelled():  # Else it was lost, or answered, at the same time.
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
        """An answer has come; one that nobody waits for is late."""
        away = self._away.get(answer.number)
        if away is not None and away.slot == slot and not away.future.done():
            away.future.set_result(answer.answered)

    def take_part(self, slot: int, part: Part) -> Answer | None:
        """Some of a large answer has come; return it once it is whole. Raises `BadCall`."""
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
        """Say what nobody says again: without it a call waits in vain, here or there."""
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
        """No answers will come from the replicas in some slots."""
        self._unsaid = deque(one for one in self._unsaid if not is_lost(one[0]))
        lost = [away.future for away in self._away.values() if is_lost(away.slot)]
        fail_in_batches(self._loop, lost, lambda: RequestLost(may_have_begun=True))

    def stop(self, error: EngineError) -> None:
        """The engine has stopped: whoever waits hears it."""
        self._unsaid.clear()
        for away in self._away.values():
            if not away.future.done():
                away.future.set_exception(error)


class RunAt(msgspec.Struct, frozen=True):
    """A run of another replica, as far as a caller needs it."""

    ordinal: int


def value_of(answered: CallReply | Unread) -> Any:
    """Return an answer that is none of an error; raise the error."""
    if isinstance(answered, Unread):
        raise unreadable_answer(answered.text)
    if not isinstance(answered, ErrorReply):
        return answered
    error = decode_failure(answered.failure)
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        error.run = RunAt(answered.ordinal)
    raise error
