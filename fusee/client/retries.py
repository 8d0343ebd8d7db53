"""Give each call its idempotency key, and repeat it until it has an answer.

A retry keeps the request or signal ID, so the call takes effect once however often it arrives
(CA-1). After 30 s without an answer, the caller gets `OutcomeUnknown` or `NoQuorum` (SD-3).
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, cast

from msgspec.structs import replace

from fusee.api.requests import NewestRequest, OutcomesRequest, Request, ResultRequest
from fusee.base.errors import (
    EngineError,
    NotPrimary,
    OutcomeUnknown,
    Overloaded,
    RunNotFound,
)
from fusee.client.pending_calls import RequestLost, TooManyRequests
from fusee.client.results import ResultWaiters, within
from fusee.client.retry_queue import RetryQueue
from fusee.engine.runs.lookup import committed_ordinal
from fusee.record.kinds import Closed
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.wire.calls import StepOutcome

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

    @abstractmethod
    def _executes(self, request: Request[Any]) -> bool:
        """Return whether this engine executes a request itself now."""

    @abstractmethod
    async def _forward[T](self, request: Request[T], until_s: float | None) -> T:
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

    def call[T](self, request: Request[T]) -> Coroutine[Any, Any, T]:
        """Execute a request on the primary; see `Caller.call`."""
        if isinstance(request, ResultRequest):
            return cast("Coroutine[Any, Any, T]", self._result(request))
        first, retry = request.for_first_attempt(self._local.entropy), request.retry
        if retry == "same_run":
            return self._call_same_run(first)
        if retry == "since":
            is_id_new = not request.identity
            return self._call_since(first, is_id_new=is_id_new)
        return self._execute(first, is_unlimited=request.is_unlimited)

    async def _call_same_run[T](self, request: Request[T]) -> T:
        """Fix the ordinal now, so that a retry cannot reach a later run of the ID."""
        fields: Any = request
        if fields.ordinal is None:
            try:
                newest = await self._newest(fields.workflow_id)
            except RunNotFound as error:
                return request.result_without_run(error)
            request = replace(request, ordinal=newest)
        return await self._execute(request, is_unlimited=request.is_unlimited)

    async def _call_since[T](self, request: Request[T], *, is_id_new: bool) -> T:
        """Note the newest run now, so that a retry cannot deliver a message to a second run."""
        self._check_usable()
        workflow_id, ordinal = request.routing_id, getattr(request, "ordinal", None)
        assert workflow_id is not None, request
        if ordinal is not None or is_id_new:  # No earlier run can know an ID that was just made.
            since = ordinal or max(1, committed_ordinal(self._local.core, workflow_id))
        else:
            try:
                since = await self._newest(workflow_id)
            except RunNotFound as error:
                since = error.gone or 1
        return await self._execute(request, is_unlimited=request.is_unlimited, since=since)

    def _newest(self, workflow_id: str) -> Coroutine[Any, Any, int]:
        return self._execute(NewestRequest(workflow_id))

    async def forward_outcomes(self, outcomes: list[StepOutcome]) -> None:
        """Send step outcomes to the primary, waiting without limit until there is one."""
        await self.call(OutcomesRequest(outcomes))

    def _result(self, request: ResultRequest) -> Coroutine[Any, Any, tuple[int, Closed]]:
        if request.is_exact:
            return self._execute(request)
        if request.is_next:
            ending = self._execute(replace(request, timeout_s=None), is_unlimited=True)
        else:
            ending = self._end_of(request.workflow_id, request.ordinal)
        if request.timeout_s is None:
            return ending
        return within(ending, request.timeout_s, request.workflow_id)

    async def _end_of(self, workflow_id: str, ordinal: int | None) -> tuple[int, Closed]:
        """Wait for a run to end. All waiters for one run on a backup share one forwarded call."""
        if ordinal is None:
            # Fix the ordinal now, so that a retry cannot return the result of a later run.
            ordinal = await self._execute(NewestRequest(workflow_id), is_unlimited=True)
        request = ResultRequest(workflow_id, ordinal)
        if was_taken := self._executes(request):
            with suppress(NotPrimary):
                return await self._local.call(request)

        async def ask() -> Closed:
            return (await self._execute(request, is_unlimited=True, has_waited=was_taken))[1]

        return ordinal, await self._result_waiters.wait(workflow_id, ordinal, ask)

    # ------------------------------------------------------------ retries

    async def _execute[T](
        self,
        request: Request[T],
        *,
        is_unlimited: bool = False,
        since: int = 0,
        has_waited: bool = False,
    ) -> T:
        """Execute a request on the primary, and retry it after each failover.

        If the queues are full, a request that `has_waited` or is a follow-up keeps waiting, and any
        other raises `Overloaded` (CA-4). `since` is the argument of `Request.for_retry`.

        After `CALL_S`, this raises `OutcomeUnknown` for a write that may have been executed, and
        `NoQuorum` otherwise.
        """
        traits = request.traits
        until_s = None if is_unlimited else self._loop.time() + CALL_S
        queue = self._results if is_unlimited else self._calls
        has_waited = has_waited or traits.is_follow_up
        if not has_waited:
            queue.check_room()
        may_have_begun = False
        while self._may_try(until_s):
            changes = queue.changes
            limit = asyncio.timeout_at(until_s)
            try:
                async with limit:
                    if self._executes(request):
                        if traits.changes:  # This engine can read at any level.
                            request.check_level(self._local.core.log.format_level)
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
                if may_have_begun and request.identity:
                    raise OutcomeUnknown(f"{_OVERLOADED}; {REPEAT}", request.identity) from error
                raise
            except TimeoutError:
                if not limit.expired():
                    raise
                may_have_begun = True
                break
            if may_have_begun:
                request = request.for_retry(since)
            has_waited = True
            await queue.wait(changes, until_s)
        raise self._no_answer(request.identity if may_have_begun else "")
