"""The primary's side of forwarding: execute the calls of other replicas, and send the answers."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable

from fusee.api.envelopes import Answer, Call, Part, encode
from fusee.base.errors import (
    EngineStopped,
    NotPrimary,
    Overloaded,
)
from fusee.base.limits import (
    ADMIN_ANSWER_BYTES_MAX,
    ANSWER_PART_BYTES_MAX,
    FORWARDED_CALLS_MAX,
    WAITING_CALLS_MAX,
)
from fusee.client.forwarding import SEND_AGAIN_S
from fusee.client.request_executor import RequestExecutor, error_reply
from fusee.wire.calls import CallReply, CallTransport, NotPrimaryReply
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.client.start_check import KnownCode

_CALLS_MAX = FORWARDED_CALLS_MAX + WAITING_CALLS_MAX
"""The limit on calls from one origin. The origin enforces it too, so more means a bug there."""


class ForwardedRequestHandler(RequestExecutor):
    """Answers the calls that other replicas forward. Use it on the application's loop."""

    def __init__(
        self,
        local: LocalDispatcher,
        leads: Callable[[], bool],
        code: KnownCode | None,
        transport: CallTransport,
        *,
        replica: str,
    ) -> None:
        super().__init__(local, code, f"the primary, replica {replica}")
        self._leads = leads
        self._transport = transport
        self._replica = replica
        self._calls: dict[tuple[int, int], asyncio.Task[None]] = {}
        self._counts: Counter[int] = Counter()
        """How many of those calls each slot has made."""
        self._more_requests: dict[tuple[int, int], asyncio.Future[None]] = {}
        """For each answer that is sent in parts: completes when the origin asks for the next."""
        self._send_locks: defaultdict[int, asyncio.Lock] = defaultdict(asyncio.Lock)
        """For each slot: held by the answer that waits for buffer space; later ones queue here."""

    def on_call(self, slot: int, call: Call) -> None:
        """Begin to execute a call. It is answered unless its origin disconnects first."""
        if not self._leads():
            answer = Answer(call.number, NotPrimaryReply(may_have_begun=False))
            if self._transport.send(slot, encode(answer)):
                return
        key = slot, call.number
        if key in self._calls or self._counts[slot] >= _CALLS_MAX:
            self._transport.hang_up(slot, "too many calls, or a call number that is in use")
            return
        task = asyncio.get_running_loop().create_task(self._serve(slot, call))
        self._calls[key] = task
        self._counts[slot] += 1
        task.add_done_callback(lambda _: self._on_done(slot, call.number))

    def _on_done(self, slot: int, number: int) -> None:
        del self._calls[slot, number]
        self._counts[slot] -= 1

    def forget(self, slot: int, number: int) -> None:
        """Cancel a call whose origin has stopped waiting for it."""
        task = self._calls.get((slot, number))
        if task is not None:
            task.cancel()

    def on_more(self, slot: int, number: int) -> None:
        """Let the next part of an answer be sent: the origin has received the previous one."""
        requested = self._more_requests.get((slot, number))
        if requested is not None and not requested.done():
            requested.set_result(None)

    def disconnected(self, slot: int) -> None:
        """Cancel the calls of a replica that has disconnected. It will retry them."""
        for (origin, _), task in list(self._calls.items()):
            if origin == slot:
                task.cancel()

    def close(self) -> None:
        """Cancel all calls."""
        for task in list(self._calls.values()):
            task.cancel()

    # ------------------------------------------------------------ one call

    async def _serve(self, slot: int, call: Call) -> None:
        timeout_s = None if call.timeout_ms is None else call.timeout_ms / 1000
        limit = asyncio.timeout(timeout_s)
        reply: CallReply
        try:
            async with limit:
                reply = await self._reply_to(call.asked)
        except NotPrimary, EngineStopped:
            reply = NotPrimaryReply(may_have_begun=True)
        except Exception as error:
            if limit.expired():
                return  # The origin has reached the same timeout.
            # If the error has stopped this engine, the origin should ask the next primary.
            stopped = self._local.core.closing
            level = self._local.format_level
            reply = NotPrimaryReply(may_have_begun=True) if stopped else error_reply(error, level)
        await self._answer(slot, call.number, reply)

    async def _answer(self, slot: int, number: int, reply: CallReply) -> None:
        data = encode(Answer(number, reply))
        if len(data) > ADMIN_ANSWER_BYTES_MAX:
            error = Overloaded(
                f"the answer has {len(data):,} bytes, which is more than replicas send to each"
                f" other: ask for less, or make the call on the primary, replica {self._replica}"
            )
            data = encode(Answer(number, error_reply(error, self._local.format_level)))
        if len(data) <= ANSWER_PART_BYTES_MAX:
            await self._send(slot, data)
        else:
            await self._send_parts(slot, number, data)

    async def _send(self, slot: int, data: bytes) -> None:
        """Send as soon as there is buffer space: the origin may wait for ever for a dropped answer.

        If the connection has ended, the transport reports that (PL-4), and `disconnected` cancels
        this task.
        """
        lock = self._send_locks[slot]
        if lock.locked() or not self._transport.send(slot, data):
            async with lock:
                while not self._transport.send(slot, data):  # noqa: ASYNC110 - another thread writes
                    await asyncio.sleep(SEND_AGAIN_S)

    async def _send_parts(self, slot: int, number: int, data: bytes) -> None:
        """Send an answer that is larger than a frame, such as a long list of runs or a journal."""
        key, last = (slot, number), (len(data) - 1) // ANSWER_PART_BYTES_MAX
        try:
            for index in range(last + 1):
                start = index * ANSWER_PART_BYTES_MAX
                chunk = data[start : start + ANSWER_PART_BYTES_MAX]
                requested = self._more_requests[key] = asyncio.get_running_loop().create_future()
                await self._send(slot, encode(Part(number, chunk, index == last)))
                if index == last:
                    return
                await (
                    requested
                )  # One part at a time, so that one answer cannot fill the connection.
        finally:
            self._more_requests.pop(key, None)
