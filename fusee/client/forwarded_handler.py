"""The primary's side of forwarding: execute the calls of other replicas, and send the answers.

The origin has checked a call against its own workflows. The primary checks it again against its own
before it appends anything, because the two may run different releases (CA-3).
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from fusee.api.encryption import encrypt_reply, without_key
from fusee.api.envelopes import Answer, Part, Unread, encode
from fusee.api.requests import EncryptedRequest, StartRequest
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    DecodeError,
    EngineError,
    EngineStopped,
    NotPrimary,
    Overloaded,
    PayloadMismatch,
    UnknownWorkflow,
)
from fusee.base.format_levels import FormatLevel, call_at_level, level_needed
from fusee.base.limits import (
    ADMIN_ANSWER_BYTES_MAX,
    ANSWER_PART_BYTES_MAX,
    FORWARDED_CALLS_MAX,
    WAITING_CALLS_MAX,
)
from fusee.base.names import check_id
from fusee.base.version import __version__
from fusee.client.encryption import decrypt_request, encode_message
from fusee.client.forwarding import SEND_AGAIN_S
from fusee.engine.encryption import is_confidential
from fusee.record.failure.encode import encode_failure
from fusee.wire.calls import ErrorReply, NotPrimaryReply, ValueReply

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.api.envelopes import Call
    from fusee.api.requests import Request
    from fusee.client.local import LocalDispatcher
    from fusee.sdk.registry import Registry
    from fusee.sdk.workflow import Workflow
    from fusee.wire.calls import CallReply, CallTransport

_CALLS_MAX = FORWARDED_CALLS_MAX + WAITING_CALLS_MAX
"""The limit on calls from one origin. The origin enforces it too, so more means a bug there."""


class ForwardedRequestHandler:
    """Answers the calls that other replicas forward. Use it on the application's loop."""

    def __init__(
        self,
        local: LocalDispatcher,
        leads: Callable[[], bool],
        registry: Registry,
        transport: CallTransport,
        *,
        replica: str,
        accepts_unknown_workflows: bool,
    ) -> None:
        self._local = local
        self._leads = leads
        self._registry = registry
        self._transport = transport
        self._replica = replica
        self._accepts_unknown_workflows = accepts_unknown_workflows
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
        except (NotPrimary, EngineStopped):
            reply = NotPrimaryReply(may_have_begun=True)
        except Exception as error:
            if limit.expired():
                return  # The origin has reached the same timeout.
            # If the error has stopped this engine, the origin should ask the next primary.
            stopped = self._local.core.closing
            level = self._local.format_level
            reply = NotPrimaryReply(may_have_begun=True) if stopped else _error_reply(error, level)
        await self._answer(slot, call.number, reply)

    async def _answer(self, slot: int, number: int, reply: CallReply) -> None:
        data = encode(Answer(number, reply))
        if len(data) > ADMIN_ANSWER_BYTES_MAX:
            error = Overloaded(
                f"the answer has {len(data):,} bytes, which is more than replicas send to each"
                f" other: ask for less, or make the call on the primary, replica {self._replica}"
            )
            data = encode(Answer(number, _error_reply(error, self._local.format_level)))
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

    async def _reply_to(self, sent: Request[Any] | Unread) -> CallReply:
        if isinstance(sent, EncryptedRequest):
            return await self._reply_to_encrypted(sent.call)
        if not isinstance(sent, Unread) and is_confidential(self._local.core):
            sent = without_key(sent)
        return await self._execute(sent)

    async def _reply_to_encrypted(self, call: bytes) -> CallReply:
        """Execute an encrypted request. Its errors may quote data, so they are encrypted too."""
        core = self._local.core
        cipher = core.table.codec.cipher
        request = decrypt_request(cipher, call, f"the primary, replica {self._replica},")
        assert cipher is not None, "it has decrypted the request"
        try:
            reply = await self._execute(request)
        except Exception as error:
            if isinstance(error, NotPrimary | EngineStopped) or core.closing:
                raise
            reply = _error_reply(error, self._local.format_level)
        return ValueReply(encrypt_reply(cipher, encode_message(reply), call))

    async def _execute(self, sent: Request[Any] | Unread) -> CallReply:
        if isinstance(sent, Unread):
            raise EngineError(
                f"the primary, replica {self._replica} of release {__version__}, does not"
                f" understand this call: {sent.text}"
            )
        request: Request[Any] = (
            self._checked_start(sent) if isinstance(sent, StartRequest) else sent
        )
        return request.answer_of(await self._local.call(request))

    def _checked_start(self, sent: StartRequest) -> StartRequest:
        """Check a start against this engine's workflows, and return it with its retention set."""
        check_id(sent.workflow_id, what="workflow ID")
        workflow = self._registry.find(sent.workflow, sent.version)
        if self._local.core.table.of_request(sent.workflow_id, sent.request_id) is not None:
            retention_s = 0  # A primary of another release has already started the run.
        elif workflow is None:
            retention_s = self._retention_without_code(sent)
        else:
            self._check_input(workflow, sent)
            retention_s = workflow.retention_s
        return replace(sent, retention_s=retention_s, is_acknowledged=True)

    def _retention_without_code(self, sent: StartRequest) -> int:
        """Return the retention for a workflow that only the origin has, or raise `UnknownWorkflow`.

        An accepted run is held until a replica with its code is the primary.
        """
        if not self._accepts_unknown_workflows:
            advice = (
                "roll out the release that has it to all replicas first, or set"
                " accept_unknown_workflows = true to hold such runs until a replica that has it"
                " leads"
            )
        elif sent.on_conflict == "terminate_existing":
            advice = (
                "accept_unknown_workflows does not apply with terminate_existing, which would"
                " replace an open run with one that is held. Start it again when the deploy has"
                " finished"
            )
        elif sent.retention_s is None:
            advice = level_needed("accept_unknown_workflows", FormatLevel.START_CONTEXT)
        else:
            return sent.retention_s
        known = ", ".join(self._registry.versions(sent.workflow)) or "none"
        raise UnknownWorkflow(
            f"workflow {sent.workflow}@{sent.version} is not registered with the primary,"
            f" replica {self._replica} (registered versions: {known}): {advice}"
        )

    def _check_input(self, workflow: Workflow[Any, Any], sent: StartRequest) -> None:
        try:
            workflow.signature.decode_call(sent.input)
        except DecodeError as error:
            text = (
                f"the arguments do not match the workflow on the primary, replica {self._replica}:"
                f" {error}"
            )
            raise PayloadMismatch(text) from None


def _error_reply(error: Exception, format_level: int) -> ErrorReply:
    """Encode an error as a reply. The handle of a run in it is replaced by the run's ordinal."""
    ordinal = 0
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        run: Any = error.run
        ordinal, error.run = run.ordinal, None
    return ErrorReply(
        call_at_level(format_level, encode_failure, error.with_traceback(None)), ordinal
    )
