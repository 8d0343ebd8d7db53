"""Route each call of a replica to the primary, and retry it after a failover.

    call ── who is primary? ──┬── this engine ─────> LocalDispatcher
                              ├── another replica ─> PendingRequests ─ ─ > ForwardedRequestHandler
                              └── unknown ─────────> RetryQueue, until a role changes

A retry keeps the request or signal ID, so the call takes effect once however often it arrives
(CA-1). After 30 s without an answer, the caller gets `OutcomeUnknown` or `NoQuorum` (SD-3). A
backup never answers from its own state (Q-10).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec.structs import replace

from fusee.api.envelopes import Answer, BadCall, Call, Forget, More, Part, decode, unread
from fusee.api.requests import (
    ControlRequest,
    DeleteRequest,
    NewestRequest,
    OutcomesRequest,
    ResetRequest,
    ResultRequest,
    RetryRequest,
    SignalRequest,
    StartRequest,
    UpdateRequest,
    UpdateResultRequest,
)
from fusee.base.errors import (
    EngineError,
    NoQuorum,
    NotPrimary,
    OutcomeUnknown,
    Overloaded,
    RunNotFound,
    UpgradeRequired,
)
from fusee.base.format_levels import FormatLevel, level_needed
from fusee.base.names import check_id
from fusee.client.encryption import forward
from fusee.client.forwarding import PendingRequests, RequestLost, TooManyRequests
from fusee.client.results import ResultWaiters, within
from fusee.client.retry_queue import RetryQueue
from fusee.engine.commands.control import ControlResult
from fusee.engine.commands.delete import Deleted
from fusee.engine.lookup import committed_ordinal
from fusee.record.kinds import Closed
from fusee.wire.calls import StartReply

if TYPE_CHECKING:
    from fusee.api.envelopes import Envelope
    from fusee.api.requests import Request
    from fusee.client.forwarded_handler import ForwardedRequestHandler
    from fusee.client.local import LocalDispatcher
    from fusee.engine.reset_types import ResetResult
    from fusee.engine.roles import Roles
    from fusee.engine.update_index import UpdateReply
    from fusee.wire.calls import CallTransport, StartMessage, StepOutcome

T = TypeVar("T")

CALL_S = 30.0
"""How long a call is retried before it fails."""
_TOO_MANY = "too many calls are in flight to the primary; try again later"
_REPLACED = "this replica was replaced, so use another replica of the group"
_OVERLOADED = "the primary is overloaded, and an earlier primary may have applied this request"
_REPEAT = "retry with the same request or signal ID, and it will not be applied twice"


class RequestRouter:
    """The `Caller` of an engine in a group. Use it on the application's loop."""

    def __init__(
        self,
        local: LocalDispatcher,
        roles: Roles,
        transport: CallTransport,
        handler: ForwardedRequestHandler,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
    ) -> None:
        self._local = local
        self._roles = roles
        self._transport = transport
        self._handler = handler
        self._check_usable = check_usable
        self._pending = PendingRequests(transport, loop)
        self._loop = loop
        self._calls, self._results = RetryQueue(loop), RetryQueue(loop)
        """The calls that wait for a primary: those with a time limit, and those without."""
        self._result_waiters = ResultWaiters(loop)
        self._routes: dict[type, Callable[[Any], Coroutine[Any, Any, Any]]] = {
            StartRequest: self._start,
            SignalRequest: self._signal,
            UpdateRequest: self._update,
            UpdateResultRequest: self._update_result,
            DeleteRequest: self._delete,
            ControlRequest: self._control,
            ResetRequest: self._reset,
            RetryRequest: self._reset,
            ResultRequest: self._result,
        }
        """The requests that need preparation before they can be retried safely."""
        transport.listen(self._on_message, self._disconnected)

    # ------------------------------------------------------------ events

    def role_changed(self) -> None:
        """The primary has changed or is unknown: retry every call that is waiting."""
        primary = self._roles.primary
        self._pending.fail_lost(lambda slot: slot != primary)
        self._calls.retry_all()
        self._results.retry_all()

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        self._handler.close()
        self._pending.stop(error)
        self._calls.stop()
        self._results.stop()

    def _on_message(self, slot: int, data: bytes) -> None:
        try:
            message: Envelope | None = decode(data)
            if isinstance(message, Part):
                message = self._pending.take_part(slot, message)
        except BadCall as error:
            message = unread(data, error)
            if message is None:
                self._transport.hang_up(slot, str(error))
        match message:
            case Call():
                self._handler.on_call(slot, message)
            case Forget(number):
                self._handler.forget(slot, number)
            case More(number):
                self._handler.on_more(slot, number)
            case Answer():
                self._pending.on_answer(slot, message)
            case _:
                pass  # More parts will follow.

    def _disconnected(self, slot: int) -> None:
        self._handler.disconnected(slot)
        self._pending.fail_lost(lambda lost: lost == slot)

    # ------------------------------------------------------------ calls

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._local.core.log.format_level

    def call(self, request: Request[T]) -> Coroutine[Any, Any, T]:
        """Execute a request on the primary; see `Caller.call`."""
        route = self._routes.get(type(request), self._execute)
        return route(request)

    def _start(self, request: StartRequest) -> Coroutine[Any, Any, StartReply]:
        # Always wait for the commit: the caller may ask a later primary for the result.
        request = replace(request, is_acknowledged=True)
        if request.message is not None:
            return self._start_with_message(request, request.message)
        return self._execute(request)

    async def _start_with_message(self, request: StartRequest, message: StartMessage) -> StartReply:
        # Note the newest run now, so that a retry cannot deliver the message to a second run.
        try:
            newest = await self._execute(NewestRequest(request.workflow_id))
        except RunNotFound as error:
            newest = error.gone or 1
        # A primary of an earlier release would start the run and ignore the message (K-4).
        self._check_updates_level("a start with a signal or an update")
        again = replace(request, message=replace(message, since=newest))
        return await self._execute(request, again=again)

    async def _update(self, request: UpdateRequest) -> UpdateReply:
        given = self._local.entropy(16).hex() if request.update_id is None else request.update_id
        update_id = check_id(given, what="update_id")
        # Fix the ordinal now, so that a retry cannot reach a later run that was started anew.
        ordinal = request.ordinal
        if ordinal is None:
            ordinal = await self._execute(NewestRequest(request.workflow_id))
        self._check_updates_level("an update")
        return await self._execute(replace(request, ordinal=ordinal, update_id=update_id))

    def _update_result(self, request: UpdateResultRequest) -> Coroutine[Any, Any, UpdateReply]:
        # The update is durable, so its caller must not get `Overloaded` (CA-4).
        return self._execute(request, wait_s=None, has_waited=True)

    def _check_updates_level(self, feature: str) -> None:
        if self.format_level < FormatLevel.UPDATES:
            raise UpgradeRequired(level_needed(feature, FormatLevel.UPDATES))

    async def _signal(self, request: SignalRequest) -> bool:
        workflow_id, ordinal, signal_id = request.workflow_id, request.ordinal, request.signal_id
        given = self._local.entropy(16).hex() if signal_id is None else signal_id
        request = replace(request, signal_id=check_id(given, what="signal_id"))
        self._check_usable()
        # Note the newest run now, so that a retry cannot deliver the signal to a second run.
        # No earlier run can know an ID that was just made.
        if ordinal is not None or signal_id is None:
            newest = ordinal or max(1, committed_ordinal(self._local.core, workflow_id))
        else:
            try:
                newest = await self._execute(NewestRequest(workflow_id))
            except RunNotFound as error:
                newest = error.gone or 1
        return await self._execute(request, again=replace(request, since=newest))

    def _reset(self, request: ResetRequest | RetryRequest) -> Coroutine[Any, Any, ResetResult]:
        request_id = request.request_id or self._local.entropy(16)
        return self._execute(replace(request, request_id=request_id))

    def _control(self, request: ControlRequest) -> Coroutine[Any, Any, ControlResult]:
        request = replace(request, request_id=request.request_id or self._local.entropy(16))
        return self._execute(request, again=replace(request, is_retry=True))

    async def _delete(self, request: DeleteRequest) -> Deleted:
        if request.ordinal is None:
            # Fix the ordinal now, so that a retry cannot delete a later run.
            try:
                ordinal = await self._execute(NewestRequest(request.workflow_id))
            except RunNotFound as error:
                if error.gone:
                    return Deleted(error.gone, was_there=False)
                raise
            request = replace(request, ordinal=ordinal)
        return await self._execute(request)

    async def forward_outcomes(self, outcomes: list[StepOutcome]) -> None:
        """Send step outcomes to the primary, waiting without limit until there is one."""
        await self._execute(OutcomesRequest(outcomes), wait_s=None, has_waited=True)

    def _result(self, request: ResultRequest) -> Coroutine[Any, Any, tuple[int, Closed]]:
        if request.is_exact:
            return self._execute(request)
        ending = self._end_of(request.workflow_id, request.ordinal)
        if request.timeout_s is None:
            return ending
        return within(ending, request.timeout_s, request.workflow_id)

    async def _end_of(self, workflow_id: str, ordinal: int | None) -> tuple[int, Closed]:
        """Wait for a run to end. All waiters for one run on a backup share one forwarded call."""
        if ordinal is None:
            # Fix the ordinal now, so that a retry cannot return the result of a later run.
            ordinal = await self._execute(NewestRequest(workflow_id), wait_s=None)
        request = ResultRequest(workflow_id, ordinal)
        if was_taken := self._roles.takes_calls:
            with suppress(NotPrimary):
                return await self._local.call(request)

        async def ask() -> Closed:
            return (await self._execute(request, wait_s=None, has_waited=was_taken))[1]

        return ordinal, await self._result_waiters.wait(workflow_id, ordinal, ask)

    # ------------------------------------------------------------ retries

    async def _execute(
        self,
        request: Request[T],
        *,
        again: Request[T] | None = None,
        wait_s: float | None = CALL_S,
        has_waited: bool = False,
    ) -> T:
        """Execute a request on the primary, and retry it after each failover.

        `again` replaces `request` once that may have been executed. If the queues are full, a
        request that `has_waited` keeps waiting, and any other raises `Overloaded` (CA-4).

        After `wait_s`, this raises `OutcomeUnknown` for a write that may have been executed, and
        `NoQuorum` otherwise.
        """
        identity = request.identity
        until_s = None if wait_s is None else self._loop.time() + wait_s
        queue = self._results if wait_s is None else self._calls
        if not has_waited:
            queue.check_room()
        may_have_begun = False
        while self._may_try(until_s):
            changes = queue.changes
            limit = asyncio.timeout_at(until_s)
            try:
                async with limit:
                    if self._roles.takes_calls:
                        return await self._local.call(request)
                    return await self._forward(request, until_s)
            except NotPrimary:
                may_have_begun = True
            except RequestLost as lost:
                may_have_begun = may_have_begun or lost.may_have_begun
            except TooManyRequests:
                if not has_waited:
                    raise Overloaded(_TOO_MANY) from None
            except Overloaded as error:
                if may_have_begun and identity:
                    raise OutcomeUnknown(f"{_OVERLOADED}; {_REPEAT}", identity) from error
                raise
            except TimeoutError:
                if not limit.expired():
                    raise
                may_have_begun = True
                break
            if may_have_begun and again is not None:
                request = again
            has_waited = True
            await queue.wait(changes, until_s)
        raise _no_answer(identity if may_have_begun else "", self._roles.is_replaced)

    def _may_try(self, until_s: float | None) -> bool:
        """Return whether there is time left, and this replica can still reach a primary (CA-11)."""
        if until_s is not None and self._loop.time() >= until_s:
            return False
        self._check_usable()
        return not self._roles.is_replaced

    async def _forward(self, request: Request[T], until_s: float | None) -> T:
        """Send a request to the primary. Also raises `RequestLost` if no primary is known."""
        primary = self._roles.primary
        if primary is None:
            raise RequestLost(may_have_begun=False)
        left_s = None if until_s is None else max(0, until_s - self._loop.time())
        sent = request.at_level(self._local.core.log.format_level)
        send = partial(self._pending.send_request, primary, timeout_s=left_s)
        return request.result_of(await forward(self._local.core, sent, send))


def _no_answer(identity: str, is_replaced: bool) -> EngineError:
    text = _REPLACED if is_replaced else f"no primary has answered within {CALL_S:g} s"
    if identity:
        return OutcomeUnknown(
            f"{text}. A primary may have applied this request; {_REPEAT}", identity
        )
    return NoQuorum(text if is_replaced else f"{text}; see `fusee cluster status`")
