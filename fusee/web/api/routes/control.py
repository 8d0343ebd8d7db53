"""The routes of operators' actions on one run."""

from collections.abc import Callable
from contextlib import suppress
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from fusee.api import requests
from fusee.base.checksum import hash128
from fusee.base.errors import ResetRefused, RunNotFound
from fusee.base.names import check_id, check_name
from fusee.engine.reset_types import Reapply, ResetResult
from fusee.web.api.route import RUN, ApiCall, ApiRoute, ordinal_of
from fusee.web.api.schemas import EmptyResponse, Reason, ReasonBody, RunParameters
from fusee.web.identity import Role

EARLIER_RUNS_MAX = 20
"""How many runs before the newest are asked whether a repeated request has followed them."""


class ResetBody(ReasonBody, frozen=True, kw_only=True):
    """Where the next run takes over. `to` is a position, or the name of an operation."""

    to: Annotated[int, Meta(ge=1, le=requests.EVERY_POSITION)] | str
    new_id: Annotated[str, Meta(description="An unused ID. The run is left alone.")] | None = None
    reapply: Annotated[Reapply, Meta(description="The messages that it gets again.")] = "all"
    version: Annotated[str, Meta(description="Another version of the workflow.")] | None = None
    repeat_effects: Annotated[bool, Meta(description="Effects may happen again.")] = False
    dry_run: Annotated[bool, Meta(description="Only report what would run again.")] = False


class RetryBody(ReasonBody, frozen=True, kw_only=True):
    """How the run continues."""

    accept_inputs: Annotated[
        bool, Meta(description="A run that is held as moved-input goes on, and may repeat a call.")
    ] = False
    start: Annotated[
        Literal["repeat", "new"] | None,
        Meta(description="Whether a start that is held after a restore repeats a lost one."),
    ] = None


class DeleteParameters(RunParameters, frozen=True):
    """Selects the run to delete."""

    reason: Reason = ""


class DeleteResponse(msgspec.Struct, frozen=True):
    """The run is gone."""

    ordinal: int
    deleted: Annotated[bool, Meta(description="False if it was gone before.")]


async def cancel_run(call: ApiCall[RunParameters, ReasonBody]) -> EmptyResponse:
    """Ask a run to stop. Its code may clean up first."""
    return await _control(call, "cancel")


async def terminate_run(call: ApiCall[RunParameters, ReasonBody]) -> EmptyResponse:
    """End a run at once, without running its code."""
    return await _control(call, "terminate")


async def pause_run(call: ApiCall[RunParameters, ReasonBody]) -> EmptyResponse:
    """Stop a run from advancing until it is resumed."""
    return await _control(call, "pause")


async def resume_run(call: ApiCall[RunParameters, ReasonBody]) -> EmptyResponse:
    """Let a paused run continue."""
    return await _control(call, "resume")


async def _control(
    call: ApiCall[RunParameters, ReasonBody], verb: requests.ControlVerb
) -> EmptyResponse:
    run = call.workflow_id, call.parameters.run
    request = requests.ControlRequest(*run, verb, "", _request_id(call, verb), is_retry=True)
    await call.target.call(request)
    return EmptyResponse()


async def retry_run(call: ApiCall[RunParameters, RetryBody]) -> ResetResult:
    """Continue a failed, timed-out or held run. Finished steps are not repeated."""
    workflow_id, request_id = call.workflow_id, _request_id(call, "retry")
    return await _continue(
        call,
        lambda ordinal: requests.RetryRequest(
            workflow_id,
            ordinal,
            request_id,
            ordinal,
            accepts_inputs=call.body.accept_inputs,
            start=call.body.start or "",
        ),
    )


async def reset_run(call: ApiCall[RunParameters, ResetBody]) -> ResetResult:
    """Start the next run of an ID from an earlier position. An open run is terminated.

    With `new_id`, the new run has that ID instead, and this run is left as it is.
    If operations with effects would run again, the status is 409 unless `repeat_effects` is set.
    """
    body = call.body
    request = requests.ResetRequest(
        call.workflow_id,
        1,
        _request_id(call, "reset"),
        check_name(body.to, what="name of an operation") if isinstance(body.to, str) else body.to,
        body.reapply,
        check_name(body.version, what="workflow version") if body.version else None,
        requests.EVERY_POSITION if body.repeat_effects else 0,
        body.dry_run,
    )
    if body.new_id is None:
        return await _continue(call, lambda n: msgspec.structs.replace(request, ordinal=n))
    request = msgspec.structs.replace(request, ordinal=await ordinal_of(call))
    return await call.target.call(request.into(check_id(body.new_id, what="new ID")))


async def _continue(
    call: ApiCall[RunParameters, Any], request_for: Callable[[int], requests.Request[ResetResult]]
) -> ResetResult:
    """Reset or retry the selected run, or the newest.

    A first attempt with this key may have started a newer run, which a second must leave alone. So
    the earlier runs get the request first: each repeats its answer, or refuses (RE-4, RE-5).
    """
    if call.parameters.run is not None:
        return await call.target.call(request_for(call.parameters.run))
    newest = await call.target.call(requests.NewestRequest(call.workflow_id))
    for ordinal in reversed(range(max(1, newest - EARLIER_RUNS_MAX), newest)):
        with suppress(ResetRefused, RunNotFound):
            return await call.target.call(request_for(ordinal))
    return await call.target.call(request_for(newest))


def _request_id(call: ApiCall[Any, Any], verb: str) -> bytes:
    return hash128(f"{verb} {call.key}".encode())


async def delete_run(call: ApiCall[DeleteParameters, None]) -> DeleteResponse:
    """Delete a run that has ended, with its journal. Name the run if you may retry."""
    deleted = await call.target.call(requests.DeleteRequest(call.workflow_id, call.parameters.run))
    return DeleteResponse(deleted.ordinal, deleted.was_there)


def _action(
    verb: str, handler: Any, response: Any = EmptyResponse, body: Any = ReasonBody
) -> ApiRoute:
    path = f"{RUN}/{verb}"
    return ApiRoute(
        "POST", path, Role.OPERATE, handler, response, RunParameters, body, takes_key=True
    )


ROUTES = (
    _action("cancel", cancel_run),
    _action("terminate", terminate_run),
    _action("pause", pause_run),
    _action("resume", resume_run),
    _action("retry", retry_run, ResetResult, RetryBody),
    _action("reset", reset_run, ResetResult, ResetBody),
    ApiRoute("DELETE", RUN, Role.OPERATE, delete_run, DeleteResponse, DeleteParameters),
)
