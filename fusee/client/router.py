"""Takes a call to whoever leads, until it is answered.

    call ── who leads? ──┬── this engine ──────────────> Client
                         ├── another ──> Outgoing ─ ─ ─> Serving, of that replica
                         └── nobody: wait for a role to change

A call survives its primary: it is sent again to the next one, with the same request or signal
id, so that it is one start and one signal however often it arrives (CA-1). After 30 s nobody
knows, and the caller is told so (SD-3).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec.structs import replace

from fusee.api.envelopes import Answer, BadCall, Call, Forget, More, Part, decode, unread
from fusee.api.requests import (
    Delete,
    Newest,
    Outcomes,
    Result,
    Signal,
    Start,
)
from fusee.base.errors import (
    EngineError,
    NoQuorum,
    NotPrimary,
    OutcomeUnknown,
    Overloaded,
    RunNotFound,
)
from fusee.base.names import check_id
from fusee.client.forwarding import PendingRequests, RequestLost, TooManyRequests, value_of
from fusee.client.results import ResultWaiters, within
from fusee.client.retry_queue import RetryQueue
from fusee.engine.commands.delete import Deleted
from fusee.engine.lookup import committed_ordinal
from fusee.record.kinds import Closed
from fusee.wire.calls import StartReply

if TYPE_CHECKING:
    from fusee.api.envelopes import Said
    from fusee.api.requests import Request
    from fusee.client.forwarded_handler import ForwardedRequestHandler
    from fusee.client.local import LocalDispatcher
    from fusee.engine.roles import Roles
    from fusee.wire.calls import CallTransport, StepOutcome

T = TypeVar("T")

CALL_S = 30.0
"""How long a call looks for a primary that answers it."""
_TOO_MANY = "too many calls are on their way to the primary; try again later"
_REPLACED = "this replica was replaced: only the others reach a primary"
_OVERLOADED = "the primary is overloaded, and one before may have done what was asked"
_REPEAT = "repeat the call with the same id"


class RequestRouter:
    """Takes the calls of one engine of a group, on its loop."""

    def __init__(
        self,
        here: LocalDispatcher,
        roles: Roles,
        transport: CallTransport,
        handler: ForwardedRequestHandler,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
    ) -> None:
        self._here = here
        self._roles = roles
        self._transport = transport
        self._handler = handler
        self._check_usable = check_usable
        self._outgoing = PendingRequests(transport, loop)
        self._loop = loop
        self._calls, self._results = RetryQueue(loop), RetryQueue(loop)
        """The calls that wait for a primary: those with a time limit, and those without."""
        self._ends = ResultWaiters(loop)
        self._routes: dict[type, Callable[[Any], Coroutine[Any, Any, Any]]] = {
            Start: self._start,
            Signal: self._signal,
            Delete: self._delete,
            Result: self._result,
        }
        """Requests that need more than to be sent, and sent again."""
        transport.listen(self._hear, self._disconnected)

    # ------------------------------------------------------------ what happens around it

    def role_changed(self) -> None:
        """Another replica leads, this one does, or nobody: whoever waits looks again."""
        primary = self._roles.primary
        self._outgoing.lose(lambda slot: slot != primary)
        self._calls.change()
        self._results.change()

    def stop(self, error: EngineError) -> None:
        """The engine has stopped: every waiter hears it."""
        self._handler.close()
        self._outgoing.stop(error)
        self._calls.stop()
        self._results.stop()

    def _hear(self, slot: int, data: bytes) -> None:
        try:
            said: Said | None = decode(data)
            if isinstance(said, Part):
                said = self._outgoing.take_part(slot, said)
        except BadCall as error:
            said = unread(data, error)
            if said is None:
                self._transport.hang_up(slot, str(error))
        match said:
            case Call():
                self._handler.called(slot, said)
            case Forget(number):
                self._handler.forget(slot, number)
            case More(number):
                self._handler.more(slot, number)
            case Answer():
                self._outgoing.answered(slot, said)
            case _:
                pass  # The rest of it is on its way.

    def _disconnected(self, slot: int) -> None:
        self._handler.disconnected(slot)
        self._outgoing.lose(lambda lost: lost == slot)

    # ------------------------------------------------------------ calls

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._here.core.log.format_level

    def call(self, request: Request[T]) -> Coroutine[Any, Any, T]:
        """Carry out a request on the primary; see `api.requests.Caller`."""
        route = self._routes.get(type(request), self._execute)
        return route(request)

    def _start(self, request: Start) -> Coroutine[Any, Any, StartReply]:
        # It always waits for the commit: its caller may ask another primary for the result.
        return self._execute(replace(request, is_acknowledged=True))

    async def _signal(self, request: Signal) -> bool:
        workflow_id, ordinal, signal_id = request.workflow_id, request.ordinal, request.signal_id
        given = self._here.entropy(16).hex() if signal_id is None else signal_id
        request = replace(request, signal_id=check_id(given, what="signal_id"))
        self._check_usable()
        # The newest run now: sent again after a failover, the signal must not reach a later one.
        if ordinal is not None or signal_id is None:  # No run before has an id made just now.
            newest = ordinal or max(1, committed_ordinal(self._here.core, workflow_id))
        else:
            try:
                newest = await self._execute(Newest(workflow_id))
            except RunNotFound as error:
                newest = error.gone or 1
        return await self._execute(request, again=replace(request, since=newest))

    async def _delete(self, request: Delete) -> Deleted:
        if request.ordinal is None:
            # The newest run now: sent again after a failover, the call must not mean a later one.
            try:
                ordinal = await self._execute(Newest(request.workflow_id))
            except RunNotFound as error:
                if error.gone:
                    return Deleted(error.gone, was_there=False)
                raise
            request = replace(request, ordinal=ordinal)
        return await self._execute(request)

    async def forward_outcomes(self, outcomes: list[StepOutcome]) -> None:
        """Offer step outcomes to the primary, however long it takes until there is one."""
        await self._execute(Outcomes(outcomes), wait_s=None, has_waited=True)

    def _result(self, request: Result) -> Coroutine[Any, Any, tuple[int, Closed]]:
        ending = self._end_of(request.workflow_id, request.ordinal)
        if request.timeout_s is None:
            return ending
        return within(ending, request.timeout_s, request.workflow_id)

    async def _end_of(self, workflow_id: str, ordinal: int | None) -> tuple[int, Closed]:
        """Wait for the end of a run. However many wait on a backup, one of them asks."""
        if ordinal is None:
            # The newest run now: a later one must not answer for it after a failover.
            ordinal = await self._execute(Newest(workflow_id), wait_s=None)
        request = Result(workflow_id, ordinal)
        if was_taken := self._roles.takes_calls:
            with suppress(NotPrimary):
                return await self._here.call(request)

        async def ask() -> Closed:
            return (await self._execute(request, wait_s=None, has_waited=was_taken))[1]

        return ordinal, await self._ends.wait(workflow_id, ordinal, ask)

    # ------------------------------------------------------------ retries

    async def _execute(
        self,
        request: Request[T],
        *,
        again: Request[T] | None = None,
        wait_s: float | None = CALL_S,
        has_waited: bool = False,
    ) -> T:
        """Carry out a request on the primary, and send it again after each failover.

        `again` takes the place of `request` once that may have been carried out. A request that
        `has_waited` goes on waiting where there is no room (CA-4).
        Raises `OutcomeUnknown` for one with an identity that may have been carried out, else
        `NoQuorum`, and `Overloaded` where too many look for a primary.
        """
        identity = request.identity
        until_s = None if wait_s is None else self._loop.time() + wait_s
        standby = self._results if wait_s is None else self._calls
        if not has_waited:
            standby.check_room()
        may_have_begun = False
        while self._may_try(until_s):
            changes = standby.changes
            limit = asyncio.timeout_at(until_s)
            try:
                async with limit:
                    if self._roles.takes_calls:
                        return await self._here.call(request)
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
            await standby.wait(changes, until_s)
        raise _no_answer(identity if may_have_begun else "", self._roles.is_replaced)

    def _may_try(self, until_s: float | None) -> bool:
        """Whether there is time left, and a primary to be hoped for (CA-11)."""
        if until_s is not None and self._loop.time() >= until_s:
            return False
        self._check_usable()
        return not self._roles.is_replaced

    async def _forward(self, request: Request[T], until_s: float | None) -> T:
        """Send a request to the primary. Raises `RequestLost` if there is none, too."""
        primary = self._roles.primary
        if primary is None:
            raise RequestLost(may_have_begun=False)
        left_s = None if until_s is None else max(0, until_s - self._loop.time())
        sent = request.at_level(self._here.core.log.format_level)
        return request.result_of(value_of(await self._outgoing.ask(primary, sent, left_s)))


def _no_answer(identity: str, is_replaced: bool) -> EngineError:
    text = _REPLACED if is_replaced else f"no primary has answered within {CALL_S:g} s"
    if identity:
        return OutcomeUnknown(f"{text}, and one may have done what was asked; {_REPEAT}", identity)
    return NoQuorum(text)
