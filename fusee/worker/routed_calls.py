"""Answer the calls that the server routes to a worker, for other engines and for operators."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any
lazy import asyncio

from msgspec.structs import replace

from fusee.api.envelopes import Unread
from fusee.api.requests import (
    AnyRequest,
    ExecuteStoredRequest,
    Request,
    StartRequest,
    StoredOutcome,
)
from fusee.base.errors import EngineStopped, NotPrimary, Overloaded
from fusee.base.limits import ROUTED_ANSWER_BYTES_MAX
from fusee.client.encryption import encode_message
from fusee.client.local import NOT_OWNED, LocalDispatcher
from fusee.client.request_executor import RequestExecutor, error_reply
from fusee.client.start_check import KnownCode
from fusee.client.stored_calls import outcome_of, unpack_call
from fusee.wire.body import body_decoder
from fusee.wire.calls import SignalReply
from fusee.wire.frame import BadFrame
from fusee.wire.worker_messages import AdminCall, Answer, Forget, Retry, RoutedCall
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.worker.link import ServerLink
lazy from fusee.worker.run_index import RemoteIndex

_decode_request = body_decoder(AnyRequest)


class RoutedCallHandler(RequestExecutor):
    """Runs one task for each call. The server bounds how many there are."""

    def __init__(
        self,
        parts: EngineParts,
        local: LocalDispatcher,
        code: KnownCode,
        link: ServerLink,
        index: RemoteIndex,
        name: str,
    ) -> None:
        super().__init__(local, code, f"the owner of this ID, worker {name}")
        self._loop = parts.loop
        self._target = parts.create_command_target()
        self._link = link
        self._index = index
        self._tasks: dict[int, asyncio.Task[None]] = {}
        local.register(ExecuteStoredRequest, self._execute_stored)

    def on_call(self, call: RoutedCall) -> None:
        """Begin to execute a call for one of this worker's shards, or for its code."""
        if call.workflow_id and not self._local.core.owns(call.workflow_id):
            self._link.send(Retry(call.number, False, NOT_OWNED))
            return
        if self._local.core.fleets is not None:  # FL-3
            last_ordinal = 0 if call.state is None else call.state.last_ordinal
            self._local.core.table.forget_ended(call.workflow_id, last_ordinal)
        if call.state is not None:
            self._index.add(call.workflow_id, call.state)
        self._begin(call.number, partial(self._reply_to_routed, call))

    def on_admin_call(self, call: AdminCall) -> None:
        """Begin to execute an encrypted request of the `fusee` command."""
        self._begin(call.number, partial(self._target.answer, call.request))

    def on_forget(self, forget: Forget) -> None:
        """Cancel a call whose origin has stopped waiting for it."""
        task = self._tasks.pop(forget.number, None)
        if task is not None:
            task.cancel()

    def cancel_all(self) -> None:
        """Cancel all calls, because the session has ended. Their origins send them again."""
        for task in self._tasks.values():
            task.cancel()
        self._tasks = {}

    def _begin(self, number: int, reply: Callable[[], Awaitable[bytes]]) -> None:
        serving = self._serve(self._tasks, number, reply)
        self._tasks[number] = self._loop.create_task(serving, name="fusee-call")

    async def _serve(
        self,
        tasks: dict[int, asyncio.Task[None]],
        number: int,
        reply: Callable[[], Awaitable[bytes]],
    ) -> None:
        """`tasks` belongs to the call's session, in which alone its number is valid."""
        end: Answer | Retry
        try:
            data = await reply()
            if len(data) > ROUTED_ANSWER_BYTES_MAX:
                raise Overloaded(f"the answer has {len(data):,} bytes, which is too large to send")
            end = Answer(number, data)
        except Exception as error:
            if isinstance(error, NotPrimary | EngineStopped) or self._local.core.closing:
                end = Retry(number, True, NOT_OWNED)
            else:
                end = Answer(number, encode_message(error_reply(error, self._local.format_level)))
        finally:
            tasks.pop(number, None)
        if tasks is self._tasks:
            self._link.send(end)

    async def _reply_to_routed(self, call: RoutedCall) -> bytes:
        request: Request[Any] | Unread
        try:
            request = _decode_request(call.request)
        except BadFrame as error:
            request = Unread(str(error))
        if call.is_from_operator and isinstance(request, StartRequest):
            request = replace(request, retention_s=None)  # Its input is plain JSON.
        return encode_message(await self._reply_to(request))

    async def _execute_stored(self, stored: ExecuteStoredRequest) -> StoredOutcome:
        core = self._local.core
        try:
            reply = await self._execute(unpack_call(core, stored, f"{self._who},"))
        except Exception as error:
            if isinstance(error, NotPrimary | EngineStopped) or core.closing:
                raise
            return outcome_of(core, error)
        if isinstance(reply, SignalReply) and reply.input_differs:
            return StoredOutcome("SignalDropped: the run has another signal with this ID")
        return StoredOutcome()
