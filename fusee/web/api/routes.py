"""The routes of the HTTP API. Each handler turns one call into a request for the engine."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import msgspec

from fusee.api import requests
from fusee.api.completion_values import encode_error, encode_value
from fusee.api.run_options import RunOptions
from fusee.base.checksum import hash128
from fusee.base.durations import seconds
from fusee.base.errors import OutcomeUnknown
from fusee.base.limits import WEB_WAIT_S_MAX
from fusee.base.names import check_id, check_name, check_reason
from fusee.client.updates import result_of, send_update
from fusee.engine.reports.describe import RunInfo, RunStatus, status_word
from fusee.record.codec.exact import plain_payload
from fusee.record.completion_token import Token, parse_token
from fusee.record.failure.encode import describe_failure
from fusee.record.kinds import Status
from fusee.sdk.current import encode_details
from fusee.web.api.route import IDEMPOTENCY_HEADER, ApiCall, ApiRoute
from fusee.web.api.schemas import (
    EmptyResponse,
    ErrorDetail,
    FailureBody,
    ListParameters,
    ListResponse,
    NoParameters,
    ReasonBody,
    ResultResponse,
    RunParameters,
    RunSummary,
    SignalResponse,
    StartBody,
    StartResponse,
    ValueResponse,
    WaitParameters,
)
from fusee.web.values import payload_of

if TYPE_CHECKING:
    from fusee.record.kinds import Closed

_WAIT_S_MIN = 0.01
_ERROR_TYPES = {
    Status.CANCELLED: "WorkflowCancelled",
    Status.TERMINATED: "WorkflowTerminated",
    Status.TIMED_OUT: "WorkflowTimedOut",
}


async def start_run(call: ApiCall[NoParameters, StartBody]) -> StartResponse:
    """Start a run.

    The input is checked against the workflow's types. The answer comes once the start is durable.
    """
    body = call.body
    options = RunOptions().updated(body.delay, body.timeout, None, body.memo)
    request = requests.StartRequest(
        check_id(body.id, what="workflow ID"),
        check_name(body.workflow, what="workflow's name"),
        check_name(body.version, what="workflow version") if body.version else "",
        payload_of(body.input, call.target.format_level) if body.input else b"",
        hash128(call.key.encode()),
        body.on_conflict,
        body.reuse,
        options=None if options.is_empty else options,
    )
    began = await call.target.call(request)
    return StartResponse(body.id, began.ordinal, began.started_by_me, began.input_differs)


async def list_runs(call: ApiCall[ListParameters, None]) -> ListResponse:
    """List the runs that match a query, newest first."""
    wanted = call.parameters
    page = await call.target.call(
        requests.ListRunsRequest(wanted.query, wanted.limit, wanted.cursor)
    )
    runs = [
        RunSummary(
            *(row.id, row.ordinal, row.workflow, row.version, row.status, row.held),
            *(row.started_at, row.closed_at),
            attributes={name: one.shown for name, one in row.attributes.items()},
        )
        for row in page.rows
    ]
    return ListResponse(runs, page.cursor)


async def describe_run(call: ApiCall[RunParameters, None]) -> RunInfo:
    """Describe a run: its status, and what it is waiting for."""
    info, _ = await call.target.call(requests.ShowRequest(_id_of(call), call.parameters.run))
    return info


async def get_result(call: ApiCall[WaitParameters, None]) -> ResultResponse:
    """Wait for a run to end, and return its result or error.

    If the run is still open when the wait ends, its status is `running`; ask again. The result of a
    run that has continued as new is that of the last run of its chain.
    """
    workflow_id, ordinal = _id_of(call), call.parameters.run
    wait_s = _wait_s(call.parameters.wait)
    try:
        _, closed = await call.target.call(requests.ResultRequest(workflow_id, ordinal, wait_s))
    except TimeoutError:
        # A short wait can end before the primary has answered, so ask what the status is.
        info, _ = await call.target.call(requests.ShowRequest(workflow_id, ordinal))
        if info.status in (RunStatus.RUNNING, RunStatus.CONTINUED):
            return ResultResponse(RunStatus.RUNNING, None, None)
        _, closed = await call.target.call(requests.ResultRequest(workflow_id, info.ordinal))
    return _result_of(closed)


def _result_of(closed: Closed) -> ResultResponse:
    status = Status(closed.status)
    if status is Status.COMPLETED:
        return ResultResponse(RunStatus.COMPLETED, _json_of(closed.payload), None)
    if status is Status.FAILED:
        kind, message = describe_failure(closed.payload)
        error = ErrorDetail(kind.rpartition(":")[2], message)
    else:
        error = ErrorDetail(_ERROR_TYPES[status], closed.reason)
    return ResultResponse(status_word(status), None, error)


async def signal_run(call: ApiCall[RunParameters, Any]) -> SignalResponse:
    """Send a signal to a run. The body is its value."""
    request = requests.SignalRequest(
        _id_of(call), call.parameters.run, _name_of(call), _value_of(call), call.key
    )
    return SignalResponse(await call.target.call(request))


async def query_run(call: ApiCall[RunParameters, Any]) -> ValueResponse:
    """Call a query handler of a run. The body is its input."""
    request = requests.QueryRequest(
        _id_of(call), call.parameters.run, _name_of(call), _value_of(call)
    )
    return ValueResponse(_json_of(await call.target.call(request)))


async def update_run(call: ApiCall[WaitParameters, Any]) -> ValueResponse:
    """Send an update to a run, and wait for its result. The body is its input.

    If the wait ends first, the status is 504 and the update may still take effect. Repeat the
    request with the same idempotency key to wait again.
    """
    workflow_id, name = _id_of(call), _name_of(call)
    request = requests.UpdateRequest(
        workflow_id, call.parameters.run, name, _value_of(call), call.key
    )
    try:
        async with asyncio.timeout(_wait_s(call.parameters.wait)):
            reply = await send_update(call.target, request)
    except TimeoutError:
        raise OutcomeUnknown(
            f"update {name!r} has not ended yet; to wait again, repeat the request with the header"
            f" `{IDEMPOTENCY_HEADER}: {call.key}`",
            call.key,
        ) from None
    return ValueResponse(_json_of(result_of(workflow_id, name, reply)))


async def cancel_run(call: ApiCall[RunParameters, ReasonBody]) -> EmptyResponse:
    """Ask a run to stop. Its code may clean up first."""
    return await _control(call, "cancel")


async def terminate_run(call: ApiCall[RunParameters, ReasonBody]) -> EmptyResponse:
    """End a run at once, without running its code."""
    return await _control(call, "terminate")


async def _control(
    call: ApiCall[RunParameters, ReasonBody], verb: requests.ControlVerb
) -> EmptyResponse:
    reason, request_id = check_reason(call.body.reason), hash128(f"{verb} {call.key}".encode())
    await call.target.call(
        requests.ControlRequest(
            _id_of(call), call.parameters.run, verb, reason, request_id, is_retry=True
        )
    )
    return EmptyResponse()


async def complete(call: ApiCall[NoParameters, Any]) -> EmptyResponse:
    """Complete an awaited operation by its token. The body is the value.

    The token is the credential. Repeating the request with the same value changes nothing.
    """
    await call.target.call(requests.CompleteRequest(_token_of(call), encode_value(call.body)))
    return EmptyResponse()


async def fail_completion(call: ApiCall[NoParameters, FailureBody]) -> EmptyResponse:
    """Make an awaited operation raise `CompletionFailed` in its workflow."""
    failure = encode_error(call.body.message)
    await call.target.call(requests.CompleteRequest(_token_of(call), failure, True))
    return EmptyResponse()


async def send_heartbeat(call: ApiCall[NoParameters, Any]) -> EmptyResponse:
    """Report that the holder of a token is still working. The body is its progress."""
    await call.target.call(requests.HeartbeatRequest(_token_of(call), encode_details(call.body)))
    return EmptyResponse()


async def check_token(target: requests.Caller, text: str) -> None:
    """Raise `CompletionNotFound` for a wrong token, so that its sender's body is never parsed."""
    token = parse_token(text)
    if target.format_level >= requests.CheckTokenRequest.traits.level:
        await target.call(requests.CheckTokenRequest(token))


def _token_of(call: ApiCall[Any, Any]) -> Token:
    return parse_token(call.path["token"])


def _id_of(call: ApiCall[Any, Any]) -> str:
    return check_id(call.path["id"], what="workflow ID")


def _name_of(call: ApiCall[Any, Any]) -> str:
    return check_name(call.path["name"], what="name in the path")


def _value_of(call: ApiCall[Any, Any]) -> bytes:
    return payload_of(call.body, call.target.format_level)


def _json_of(payload: bytes) -> msgspec.Raw:
    return msgspec.Raw(plain_payload(payload) or b"null")


def _wait_s(text: str) -> float:
    wait_s = seconds(float(text) if text.replace(".", "", 1).isdecimal() else text)
    if wait_s > WEB_WAIT_S_MAX:
        raise ValueError(f"wait={text} is over {WEB_WAIT_S_MAX:g} s; ask again when a wait ends")
    return max(wait_s, _WAIT_S_MIN)


_RUN = "/runs/{id}"
_COMPLETION = "/completions/{token}"
ROUTES = (
    ApiRoute("POST", "/runs", start_run, StartResponse, body=StartBody, takes_key=True),
    ApiRoute("GET", "/runs", list_runs, ListResponse, ListParameters),
    ApiRoute("GET", _RUN, describe_run, RunInfo, RunParameters),
    ApiRoute("GET", _RUN + "/result", get_result, ResultResponse, WaitParameters),
    ApiRoute(
        "POST",
        _RUN + "/signals/{name}",
        signal_run,
        SignalResponse,
        RunParameters,
        Any,
        takes_key=True,
    ),
    ApiRoute("POST", _RUN + "/queries/{name}", query_run, ValueResponse, RunParameters, Any),
    ApiRoute(
        "POST",
        _RUN + "/updates/{name}",
        update_run,
        ValueResponse,
        WaitParameters,
        Any,
        takes_key=True,
    ),
    ApiRoute(
        "POST",
        _RUN + "/cancel",
        cancel_run,
        EmptyResponse,
        RunParameters,
        ReasonBody,
        takes_key=True,
    ),
    ApiRoute(
        "POST",
        _RUN + "/terminate",
        terminate_run,
        EmptyResponse,
        RunParameters,
        ReasonBody,
        takes_key=True,
    ),
    ApiRoute("POST", _COMPLETION, complete, EmptyResponse, body=Any, is_public=True),
    ApiRoute(
        "POST",
        _COMPLETION + "/fail",
        fail_completion,
        EmptyResponse,
        body=FailureBody,
        is_public=True,
    ),
    ApiRoute(
        "POST", _COMPLETION + "/heartbeat", send_heartbeat, EmptyResponse, body=Any, is_public=True
    ),
)
