"""Run the calls of a `ScheduleClient` against the target of a command."""

from __future__ import annotations

import uuid
from typing import TYPE_CHECKING, Any, TypeVar, cast

from msgspec.structs import astuple

from fusee.admin.messages import CallResult, RefusalKind, SendCall
from fusee.api.requests import ListRunsRequest, QueryRequest, UpdateRequest
from fusee.base.errors import PayloadError, PayloadMismatch, RunNotFound
from fusee.base.escapes import escape_message
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.target.offline import OfflineSearch
from fusee.client.schedules import ScheduleClient
from fusee.engine.reports.list_types import ListRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from fusee.api.requests import ClientRequest, Request
    from fusee.cli.target.caller import Target

R = TypeVar("R")

_ADVICE = "check with `fusee schedule show` before you repeat the command"


class _TargetCaller:
    """Implements `Caller` with the blocking calls of a `Target`, so `call` never suspends."""

    format_level = NEWEST_LEVEL

    def __init__(self, target: Target) -> None:
        self._target = target

    async def call(self, request: Request[R]) -> R:
        """Execute a request."""
        target, message = self._target, SendCall(cast("ClientRequest", request))
        read: Callable[[Any], R] = request.result_of

        def no_owner() -> CallResult:
            if isinstance(request, ListRunsRequest):
                page = OfflineSearch(target.directory).find(ListRequest(*astuple(request)))
                return CallResult(request.answer_of(page))
            raise CommandFailed(
                ExitCode.UNAVAILABLE,
                f"no process has {target.directory} open, and this command needs a running engine:"
                " start your application or `fusee run`, or name a replica with --seed",
            )

        try:
            if isinstance(request, ListRunsRequest | QueryRequest):
                answer = target.ask(message, CallResult, no_owner)
            else:
                answer = target.change(message, CallResult, no_owner, _ADVICE)
        except CommandFailed as failure:
            is_missing = failure.kind == RefusalKind.NOT_FOUND or (
                failure.kind == RefusalKind.FINISHED and isinstance(request, UpdateRequest)
            )
            if is_missing and isinstance(request, QueryRequest | UpdateRequest):
                raise RunNotFound(failure.message) from failure
            raise
        return read(answer.answer)


def call(target: Target, make: Callable[[ScheduleClient], Coroutine[Any, Any, R]]) -> R:
    """Make one call. No event loop may run meanwhile, because a call to a group starts its own."""
    coroutine = make(ScheduleClient(_TargetCaller(target), lambda: uuid.uuid4().hex))
    try:
        coroutine.send(None)
    except StopIteration as done:
        return cast("R", done.value)
    except (ValueError, PayloadError, PayloadMismatch) as error:
        raise CommandFailed(ExitCode.REFUSED, escape_message(str(error))) from error
    raise AssertionError("the calls of a target block instead of suspending")
