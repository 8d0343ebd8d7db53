"""Route each call of a replica to the primary, and retry it after a failover.

    call ── who is primary? ──┬── this engine ─────> LocalDispatcher
                              ├── another replica ─> PendingRequests ─ ─ > ForwardedRequestHandler
                              └── unknown ─────────> RetryQueue, until a role changes

`RetryingCaller` has the rules for retries. A backup never answers from its own state (Q-10).
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any

from fusee.api.envelopes import Answer, BadCall, Call, Envelope, Forget, More, Part, decode, unread
from fusee.base.errors import (
    EngineError,
    NoQuorum,
    OutcomeUnknown,
)
from fusee.client.encryption import forward
from fusee.client.forwarding import PendingRequests
from fusee.client.pending_calls import RequestLost
from fusee.client.retries import CALL_S, REPEAT, RetryingCaller
lazy from fusee.api.requests import Request
lazy from fusee.client.forwarded_handler import ForwardedRequestHandler
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.roles import Roles
lazy from fusee.wire.calls import CallTransport

_REPLACED = "this replica was replaced or removed, so use another replica of the group"


class RequestRouter(RetryingCaller):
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
        super().__init__(local, loop, check_usable)
        self._roles = roles
        self._transport = transport
        self._handler = handler
        self._pending = PendingRequests(transport, loop)
        transport.listen(self._on_message, self._disconnected)

    # ------------------------------------------------------------ events

    def role_changed(self) -> None:
        """The primary has changed or is unknown: retry every call that is waiting."""
        primary = self._roles.primary
        self._pending.fail_lost(lambda slot: slot != primary)
        self.retry_waiting()

    def stop(self, error: EngineError) -> None:
        """Fail all calls, because the engine has stopped."""
        self._handler.close()
        self._pending.stop(error)
        super().stop(error)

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

    # ------------------------------------------------------------ attempts

    def _executes(self, request: Request[Any]) -> bool:
        return self._roles.takes_calls

    def _may_try(self, until_s: float | None) -> bool:
        """Return whether there is time left, and this replica can still reach a primary (CA-11)."""
        if not super()._may_try(until_s):
            return False
        return not self._roles.is_replaced

    async def _forward[T](self, request: Request[T], until_s: float | None) -> T:
        """Send a request to the primary. Also raises `RequestLost` if no primary is known."""
        primary = self._roles.primary
        if primary is None:
            raise RequestLost(may_have_begun=False)
        left_s = None if until_s is None else max(0, until_s - self._loop.time())
        request.check_level(self._local.core.log.format_level)
        send = partial(self._pending.send_request, primary, timeout_s=left_s)
        return request.result_of(await forward(self._local.core, request, send))

    def _no_answer(self, identity: str) -> EngineError:
        return no_primary_answered(identity, is_replaced=self._roles.is_replaced)


def no_primary_answered(identity: str, *, is_replaced: bool = False) -> EngineError:
    """Return the error of a call that gives up. It has an `identity` if it may have begun."""
    text = _REPLACED if is_replaced else f"no primary has answered within {CALL_S:g} s"
    if identity:
        return OutcomeUnknown(
            f"{text}. A primary may have applied this request; {REPEAT}", identity
        )
    return NoQuorum(text if is_replaced else f"{text}; see `fusee cluster status`")
