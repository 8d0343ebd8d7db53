"""The calls of an engine in a group: answered here while it leads, else by the primary.

Each says what it asks, and what makes it the same call when `carrier` sends it again. A backup
answers nothing by itself (Q-10).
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
from fusee.base.errors import EngineError, NotPrimary, RunNotFound
from fusee.base.names import check_id
from fusee.client.pending_requests import PendingRequests
from fusee.client.result_waiters import ResultWaiters
from fusee.client.results import within
from fusee.client.router import RequestRouter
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


class ReplicatedDispatcher:
    """Takes the calls of one engine of a group, on its loop."""

    def __init__(
        self,
        here: LocalDispatcher,
        roles: Roles,
        transport: CallTransport,
        serving: ForwardedRequestHandler,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
    ) -> None:
        self._here = here
        self._roles = roles
        self._transport = transport
        self._serving = serving
        self._check_usable = check_usable
        self._outgoing = PendingRequests(transport, loop)
        self._carrier = RequestRouter(here, roles, self._outgoing, loop, check_usable)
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
        self._carrier.role_changed()

    def stop(self, error: EngineError) -> None:
        """The engine has stopped: every waiter hears it."""
        self._serving.close()
        self._outgoing.stop(error)
        self._carrier.stop()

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
                self._serving.called(slot, said)
            case Forget(number):
                self._serving.forget(slot, number)
            case More(number):
                self._serving.more(slot, number)
            case Answer():
                self._outgoing.answered(slot, said)
            case _:
                pass  # The rest of it is on its way.

    def _disconnected(self, slot: int) -> None:
        self._serving.disconnected(slot)
        self._outgoing.lose(lambda lost: lost == slot)

    # ------------------------------------------------------------ calls

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._here.core.log.format_level

    def call(self, request: Request[T]) -> Coroutine[Any, Any, T]:
        """Carry out a request on the primary; see `api.requests.Caller`."""
        route = self._routes.get(type(request), self._carrier.carry)
        return route(request)

    def _start(self, request: Start) -> Coroutine[Any, Any, StartReply]:
        # It always waits for the commit: its caller may ask another primary for the result.
        return self._carrier.carry(replace(request, is_acknowledged=True))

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
                newest = await self._carrier.carry(Newest(workflow_id))
            except RunNotFound as error:
                newest = error.gone or 1
        return await self._carrier.carry(request, again=replace(request, since=newest))

    async def _delete(self, request: Delete) -> Deleted:
        if request.ordinal is None:
            # The newest run now: sent again after a failover, the call must not mean a later one.
            try:
                ordinal = await self._carrier.carry(Newest(request.workflow_id))
            except RunNotFound as error:
                if error.gone:
                    return Deleted(error.gone, was_there=False)
                raise
            request = replace(request, ordinal=ordinal)
        return await self._carrier.carry(request)

    async def forward_outcomes(self, outcomes: list[StepOutcome]) -> None:
        """Offer step outcomes to the primary, however long it takes until there is one."""
        await self._carrier.carry(Outcomes(outcomes), wait_s=None, has_waited=True)

    def _result(self, request: Result) -> Coroutine[Any, Any, tuple[int, Closed]]:
        ending = self._end_of(request.workflow_id, request.ordinal)
        if request.timeout_s is None:
            return ending
        return within(ending, request.timeout_s, request.workflow_id)

    async def _end_of(self, workflow_id: str, ordinal: int | None) -> tuple[int, Closed]:
        """Wait for the end of a run. However many wait on a backup, one of them asks."""
        if ordinal is None:
            # The newest run now: a later one must not answer for it after a failover.
            ordinal = await self._carrier.carry(Newest(workflow_id), wait_s=None)
        request = Result(workflow_id, ordinal)
        if was_taken := self._roles.takes_calls:
            with suppress(NotPrimary):
                return await self._here.call(request)

        async def ask() -> Closed:
            return (await self._carrier.carry(request, wait_s=None, has_waited=was_taken))[1]

        return ordinal, await self._ends.wait(workflow_id, ordinal, ask)
