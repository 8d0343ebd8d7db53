"""Give each call its idempotency key, and repeat it until it has an answer.

A retry keeps the request or signal ID, so the call takes effect once however often it arrives
(CA-1). After 30 s without an answer, the caller gets `OutcomeUnknown` or `NoQuorum` (SD-3).
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec.structs import replace

from fusee.api.requests import (
    ControlRequest,
    DeleteRequest,
    MessagesRequest,
    NewestRequest,
    OutcomesRequest,
    RelayRequest,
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
    NotPrimary,
    OutcomeUnknown,
    Overloaded,
    RunNotFound,
    UpgradeRequired,
)
from fusee.base.format_levels import FormatLevel, level_needed
from fusee.base.names import check_id
from fusee.client.forwarding import RequestLost, TooManyRequests
from fusee.client.results import ResultWaiters, within
from fusee.client.retry_queue import RetryQueue
from fusee.engine.commands.control import ControlResult
from fusee.engine.commands.delete import Deleted
from fusee.engine.lookup import committed_ordinal
from fusee.record.kinds import Closed
from fusee.wire.calls import StartReply

if TYPE_CHECKING:
    from fusee.api.requests import Request
    from fusee.client.local import LocalDispatcher
    from fusee.engine.outbox.messages import Receipt
    from fusee.engine.reset_types import ResetResult
    from fusee.engine.update_index import UpdateReply
    from fusee.wire.calls import StartMessage, StepOutcome

T = TypeVar("T")

CALL_S = 30.0
"""How long a call is retried before it fails."""
REPEAT = "retry with the same request or signal ID, and it will not be applied twice"
_TOO_MANY = "too many calls are in flight to the primary; try again later"
_OVERLOADED = "the primary is overloaded, and an earlier primary may have applied this request"


class RetryingCaller(ABC):
    """A `Caller` whose requests may be lost. A subclass says where each attempt goes."""

    def __init__(
        self,
        local: LocalDispatcher,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
    ) -> None:
        self._local = local
        self._check_usable = check_usable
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
            RelayRequest: self._relay,
            MessagesRequest: self._messages,
        }
        """The requests that need preparation before they can be retried safely."""

    @abstractmethod
    def _executes(self, request: Request[Any]) -> bool:
        """Return whether this engine executes a request itself now."""

    @abstractmethod
    async def _forward(self, request: Request[T], until_s: float | None) -> T:
        """Send a request to another engine. Raises `RequestLost` or `TooManyRequests`."""

    @abstractmethod
    def _no_answer(self, identity: str) -> EngineError:
        """Return the error of a call that gives up. It has an `identity` if it may have begun."""

    def _may_try(self, until_s: float | None) -> bool:
        """Return whether there is time left. Raises if the engine takes no calls."""
        if until_s is not None and self._loop.time() >= until_s:
            return False
        self._check_usable()
        return True

    def retry_waiting(self) -> None:
        """Retry every call that is waiting, because it may get an answer now."""
        self._calls.retry_all()
        self._results.retry_all()

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        self._calls.stop()
        self._results.stop()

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

    def _messages(self, request: MessagesRequest) -> Coroutine[Any, Any, list[Receipt]]:
        return self._execute(request, again=replace(request, is_repeat=True))

    def _relay(self, request: RelayRequest) -> Coroutine[Any, Any, bytes]:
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
        if was_taken := self._executes(request):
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
                    if self._executes(request):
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
                    raise OutcomeUnknown(f"{_OVERLOADED}; {REPEAT}", identity) from error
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
        raise self._no_answer(identity if may_have_begun else "")
