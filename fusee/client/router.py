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
from collections.abc import Callable
from typing import TYPE_CHECKING, TypeVar

from fusee.base.errors import EngineError, NoQuorum, NotPrimary, OutcomeUnknown, Overloaded
from fusee.client.pending_requests import PendingRequests, RequestLost, TooManyRequests
from fusee.client.replies import value_of
from fusee.client.retry_queue import RetryQueue

if TYPE_CHECKING:
    from fusee.api.requests import Request
    from fusee.client.local import LocalDispatcher
    from fusee.engine.roles import Roles

T = TypeVar("T")

CALL_S = 30.0
"""How long a call looks for a primary that answers it."""
_TOO_MANY = "too many calls are on their way to the primary; try again later"
_REPLACED = "this replica was replaced: only the others reach a primary"
_OVERLOADED = "the primary is overloaded, and one before may have done what was asked"
_REPEAT = "repeat the call with the same id"


class RequestRouter:
    """Lives on the application's loop."""

    def __init__(
        self,
        here: LocalDispatcher,
        roles: Roles,
        outgoing: PendingRequests,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
    ) -> None:
        self._here = here
        self._roles = roles
        self._outgoing = outgoing
        self._loop = loop
        self._check_usable = check_usable
        self._calls, self._results = RetryQueue(loop), RetryQueue(loop)
        """Those that have no primary; waits for results are without end."""

    def role_changed(self) -> None:
        """Whoever waits looks again."""
        self._calls.change()
        self._results.change()

    def stop(self) -> None:
        """There is nothing to wait for any more."""
        self._calls.stop()
        self._results.stop()

    async def carry(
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
