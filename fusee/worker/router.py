"""Take each call of a worker or client to the engine that executes it (SV-9).

    call ──┬── an ID of this worker's shards ──> LocalDispatcher
           ├── any other ID ──> server ──> the owner of its shard
           └── no ID, as in a list ──> server

With fleets, only the server knows whose an ID is, so calls for the own shards go there too (FL-3).

`RetryingCaller` repeats a call that ends without an answer, with the same request ID.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import nullcontext
from functools import partial
from typing import Any, cast

from msgspec.structs import replace

from fusee.api.encryption import REASON_DROPPED
from fusee.api.envelopes import Unread
from fusee.api.requests import (
    ListStoredCallsRequest,
    MessagesRequest,
    OutcomesRequest,
    ReadItemsRequest,
    Request,
    ResultRequest,
)
from fusee.base.errors import (
    EngineError,
    KeyMissing,
    NoQuorum,
    OutcomeUnknown,
    PayloadTooLarge,
    UnknownLimit,
    UnknownQueue,
    UnknownWorkflow,
)
from fusee.base.limits import (
    FORWARDED_CALL_BYTES_MAX,
    FORWARDED_CALLS_MAX,
    KIB,
    WAITING_CALLS_MAX,
    WIRE_FRAME_BYTES_MAX,
)
from fusee.base.logging import logger
from fusee.client.encryption import Send, encode_message, forward
from fusee.client.forwarding import value_of
from fusee.client.pending_calls import PendingCalls, RequestLost, TooManyRequests
from fusee.client.retries import CALL_S, REPEAT, RetryingCaller
from fusee.client.stored_calls import STORES, store_call
from fusee.client.streams import opened
from fusee.wire.body import body_decoder
from fusee.wire.calls import CallReply, StepOutcome
from fusee.wire.frame import BadFrame
from fusee.wire.worker_messages import Answer, Call, Forget, Retry
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.worker.link import ServerLink

LOGGER = logger("fusee")
REQUEST_BYTES_MAX = WIRE_FRAME_BYTES_MAX - 8 * KIB
_decode_reply = body_decoder(CallReply)


class _Returned(RequestLost):
    """The server has given a call back."""

    def __init__(self, retry: Retry) -> None:
        super().__init__(retry.may_have_begun)
        self.retry = retry


class PartlySent(RequestLost):
    """Some outcomes of a shard must be sent again. Other fleets have committed `sent` (FL-6)."""

    def __init__(self, sent: list[StepOutcome]) -> None:
        super().__init__(may_have_begun=True)
        self.sent = sent


class FleetUnavailable(Exception):
    """The fleet of a message's receiver cannot take it now (FL-7)."""

    def __init__(self, fleet: str) -> None:
        super().__init__(fleet)
        self.fleet = fleet


class WorkerRouter(RetryingCaller):
    """The `Caller` of a worker or client. Use it on the application's loop."""

    def __init__(
        self,
        local: LocalDispatcher,
        link: ServerLink,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
        may_declare_soon: Callable[[], bool],
    ) -> None:
        """`may_declare_soon` tells whether the code's queues and limits wait for a verdict."""
        super().__init__(local, loop, check_usable)
        self._may_declare_soon = may_declare_soon
        self._link = link
        self._pending: PendingCalls[bytes] = PendingCalls(
            loop, lambda _, number: link.send(Forget(number))
        )
        self._counts = {False: 0, True: 0}
        """How many calls are pending or wait for room: with a time limit, and without."""
        self._room = asyncio.Semaphore(FORWARDED_CALLS_MAX)
        self._retry_text = ""
        """The server's reason for the last call that it gave back."""

    # ------------------------------------------------------------ events

    def on_answer(self, answer: Answer) -> None:
        """Complete a call. An answer that nobody waits for is ignored."""
        if (call := self._pending.waiting(answer.number)) is not None:
            call.future.set_result(answer.reply)
            self._local.core.wakeup.has_answered = True

    def on_retry(self, retry: Retry) -> None:
        """Send a call again. The server holds it until its shard has an owner."""
        self._retry_text = retry.text
        if (call := self._pending.waiting(retry.number)) is not None:
            call.future.set_exception(_Returned(retry))
            if not retry.fleet:  # Else the server has not held it, so the call pauses.
                self.retry_waiting()

    def on_session_end(self) -> None:
        """Have the pending calls wait for the next session."""
        self._retry_text = ""
        self._pending.fail_lost(lambda _: True)

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        self._pending.stop(error)
        super().stop(error)

    # ------------------------------------------------------------ RetryingCaller

    def _executes(self, request: Request[Any]) -> bool:
        workflow_id, core = request.routing_id, self._local.core
        if workflow_id is None or not core.owns(workflow_id):
            return False
        if core.fleets is None:
            return True
        # Waiting for a run that is open here changes nothing, and needs no look-up.
        run = core.table.remembered(workflow_id)
        is_open = run is not None and run.closed_status is None
        return is_open and type(request) is ResultRequest and not request.is_next

    async def _forward[T](self, request: Request[T], until_s: float | None) -> T:
        if self._link.heartbeats is None:
            raise RequestLost(may_have_begun=False)
        core, workflow_id = self._local.core, request.routing_id
        if core.fleets is not None and len(parts := _by_id(request)) > 1:
            await self._forward_all(parts, until_s)
            return cast("T", None)
        request.check_level(core.log.format_level)
        code = request.needed_code
        send = partial(
            self._send, Call(0, workflow_id, b"", code, request.copied_id), until_s is None
        )
        if isinstance(reading := cast("object", request), ReadItemsRequest):
            reply = value_of(await send(replace(reading, is_stored=True)))
            return cast("T", opened(reading.result_of(reply), core.table, reading))
        if workflow_id is None and code is None:  # These are for the server, and have no user data.
            return await self._ask_server(request, send)
        try:
            return request.result_of(await forward(core, request, send))
        except _Returned as returned:
            retry = returned.retry
            if retry.fleet and type(request) is MessagesRequest:
                raise FleetUnavailable(retry.fleet) from None
            if retry.is_unknown:
                raise UnknownWorkflow(retry.text) from None
            # A caller that has the key must not get a description with its data left out.
            traits = request.traits
            is_for_server = traits.executor == "owner_or_server" and traits.user_data != "optional"
            if core.table.codec.cipher is None or not (retry.is_vacant and is_for_server):
                raise
        return request.result_of(await _send_without_key(request, send))

    async def _ask_server[T](self, request: Request[T], send: Send) -> T:
        """An unknown queue or limit may be one that this worker is about to declare (DC-10)."""
        is_early = self._may_declare_soon()
        try:
            return request.result_of(value_of(await send(request)))
        except UnknownQueue, UnknownLimit:
            if not is_early:
                raise
        self._retry_text = "this worker declares its queues and limits after its deploy check"
        raise RequestLost(may_have_begun=False)

    async def _forward_all(self, requests: list[OutcomesRequest], until_s: float | None) -> None:
        """Send requests side by side, so that a fleet without workers delays no other."""
        sending = (self._forward(request, until_s) for request in requests)
        ends = await asyncio.gather(*sending, return_exceptions=True)
        for end in ends:
            if isinstance(end, RequestLost):
                done = (one for one, its in zip(requests, ends, strict=True) if its is None)
                raise PartlySent([outcome for one in done for outcome in one.outcomes])
            if isinstance(end, BaseException):
                raise end

    async def send_outcomes(self, outcomes: list[StepOutcome]) -> None:
        """Send outcomes of one shard to its owner once, also while the engine is closing.

        Raises `RequestLost` or `TooManyRequests` if they must be sent again.
        """
        await self._forward(OutcomesRequest(outcomes), None)

    def _no_answer(self, identity: str) -> EngineError:
        why = self._link.trouble or self._retry_text or "see `fusee cluster status`"
        text = f"the call got no answer within {CALL_S:g} s: {why}"
        if identity:
            return OutcomeUnknown(f"{text}. It may have been applied; {REPEAT}", identity)
        return NoQuorum(text)

    # ------------------------------------------------------------ one attempt

    async def _send(
        self, header: Call, is_unlimited: bool, request: Request[Any]
    ) -> CallReply | Unread:
        """Send a request within the server's limits for one session, and return its reply."""
        data = encode_message(request)
        if len(data) > REQUEST_BYTES_MAX:
            text = f"the call has {len(data):,} bytes, and may have {REQUEST_BYTES_MAX:,}"
            raise PayloadTooLarge(f"{text}; send less", len(data), REQUEST_BYTES_MAX, "call")
        if self._counts[is_unlimited] >= WAITING_CALLS_MAX:
            raise TooManyRequests
        self._counts[is_unlimited] += 1
        try:
            async with nullcontext() if is_unlimited else self._room:
                if not is_unlimited:  # The engine may have stopped while the call waited for room.
                    self._check_usable()
                encoded = await self._exchange(header, data)
        finally:
            self._counts[is_unlimited] -= 1
        try:
            reply: CallReply = _decode_reply(encoded)
        except BadFrame as error:
            return Unread(str(error))
        return reply

    async def _exchange(self, header: Call, data: bytes) -> bytes:
        is_full = self._pending.size_bytes + len(data) > FORWARDED_CALL_BYTES_MAX
        if is_full or self._link.heartbeats is None:
            raise RequestLost(may_have_begun=False)
        number = self._pending.new_number()
        self._link.send(Call(number, header.workflow_id, data, header.code, header.source_id))
        return await self._pending.wait(number, len(data))


class ClientRouter(WorkerRouter):
    """The `Caller` of a client, which can have the server store a start or a signal (SQ-1)."""

    def call[T](self, request: Request[T]) -> Coroutine[Any, Any, T]:
        """See `Caller.call`."""
        return self._store(request) if STORES.get() else super().call(request)

    async def _store[T](self, request: Request[T]) -> T:
        if self._link.heartbeats is None:
            # Wait for a session: the server's state decides how the call is encoded and encrypted.
            await super().call(ListStoredCallsRequest(limit=1))
        reply: T = await store_call(super().call, self._local.core, self._local.entropy, request)
        return reply


def _by_id(request: Request[Any]) -> list[OutcomesRequest]:
    """Split the outcomes of a shard by ID, because those may belong to several fleets (FL-6)."""
    by_id: dict[str, list[StepOutcome]] = {}
    for outcome in request.outcomes if isinstance(request, OutcomesRequest) else ():
        by_id.setdefault(outcome.step.workflow_id, []).append(outcome)
    return [OutcomesRequest(outcomes) for outcomes in by_id.values()]


async def _send_without_key(request: Request[Any], send: Send) -> Any:
    """Send a request without its user data and unencrypted, for the server to answer (SV-17)."""
    keyless = replace(request, **dict.fromkeys(request.traits.data_fields, ""))
    try:
        reply = value_of(await send(keyless))
    except KeyMissing:  # The answer has user data, so it must come from a worker.
        raise RequestLost(may_have_begun=False) from None
    if keyless != request:
        LOGGER.diagnose("dropped-reason", "%s of %r: %s", *request.summary()[:2], REASON_DROPPED)
    return reply
