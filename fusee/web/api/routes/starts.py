"""The routes that start runs. Those below `/workflows` have a typed form for each workflow."""

from time import monotonic
from typing import Annotated, Any

import msgspec
from msgspec import UNSET, Meta, UnsetType

from fusee.api import requests
from fusee.api.code_types import CodeTypes
from fusee.api.run_options import RunOptions
from fusee.base.checksum import hash128
from fusee.base.errors import EngineError, RunNotFound
from fusee.base.names import check_id, check_name
from fusee.client.stored_calls import StoringCaller
from fusee.client.updates import with_message
from fusee.engine.command_types import OnConflict, Reuse
from fusee.engine.reports.describe import RunStatus
from fusee.record.attributes import changed
from fusee.record.schedules import SCHEDULE_ID_PREFIX
from fusee.sdk.ops.search import check_count, collect
from fusee.sdk.queues import with_queue
from fusee.telemetry.incoming import continuing_trace, trace_context_of
from fusee.web.api.route import GENERATED_KEY_PREFIX, RUN, WAIT_S_MIN, ApiCall, ApiRoute, wait_s_of
from fusee.web.api.routes.messages import WaitForWorker, wait_for_update
from fusee.web.api.routes.runs import get_result, wait_for_result
from fusee.web.api.schemas import (
    Duration,
    Input,
    NoParameters,
    QueueFields,
    ResultResponse,
    UpdateDiffers,
    Wait,
    WaitParameters,
)
from fusee.web.api.search_values import Search, changes_of
from fusee.web.identity import Role
from fusee.web.values import payload_of
from fusee.wire.calls import StartMessage


class Message(Input, frozen=True):
    """A signal or an update that becomes durable together with a start."""

    name: str
    value: Any = None


_REUSE = "If it has a finished run. Default: start only if that neither completed nor had effects."


class RunBody(QueueFields, frozen=True, kw_only=True):
    """A request to start a run of the workflow in the path."""

    id: Annotated[str, Meta(description="The workflow ID.")]
    input: Annotated[dict[str, Any], Meta(description="Its arguments, by name.")] | None = None
    version: Annotated[str, Meta(description="Default: the newest version.")] | None = None
    on_conflict: Annotated[OnConflict, Meta(description="If the ID has an open run.")] = "fail"
    reuse: Annotated[Reuse, Meta(description=_REUSE)] | None = None
    delay: Duration | None = None
    timeout: Duration | None = None
    timeout_grace: Duration | None = None
    memo: dict[str, Any] | None = None
    headers: Annotated[dict[str, str], Meta(description="For its steps and children.")] | None = (
        None
    )
    debounce: Duration | None = None
    debounce_max: Duration | None = None
    search: Search | None = None
    signal: Message | None = None
    update: Message | None = None


class StartBody(RunBody, frozen=True, kw_only=True):
    """A request to start a run."""

    workflow: Annotated[str, Meta(description="The workflow's name.")]


class StartParameters(Input, frozen=True):
    """What the server waits for before it answers a start, and for how long."""

    wait: Wait = "30s"
    wait_for_worker: WaitForWorker = True
    wait_for_result: Annotated[bool, Meta(description="Also wait for the run's end.")] = False


class StartResponse(msgspec.Struct, frozen=True):
    """The run that a start has created or found."""

    id: str
    ordinal: Annotated[int, Meta(description="0 if the server has only stored the start.")]
    started: Annotated[bool, Meta(description="False if another request started the run.")]
    input_differs: Annotated[bool, Meta(description="The run exists with another input.")]
    result: Annotated[Any, Meta(description="The result of the start's update.")] = UNSET
    is_next: (
        Annotated[bool, Meta(description="A debounced start's run follows this one.")] | UnsetType
    ) = UNSET
    update_differs: UpdateDiffers | UnsetType = UNSET
    outcome: ResultResponse | UnsetType = UNSET


async def start_run(call: ApiCall[StartParameters, StartBody]) -> StartResponse:
    """Start a run, perhaps with a signal or an update.

    The input is checked against the workflow's types. The answer comes once the start is durable,
    and its update has ended. If the update fails or is rejected, the run still exists. The policy
    `terminate_existing` also needs the role `operate`.

    With `wait_for_result`, which also needs the role `read`, `outcome` is the answer of
    `GET /runs/{id}/result`. If its status is `running`, ask that route.
    """
    return await _start(call, call.body.workflow, call.body)


async def start_workflow(call: ApiCall[StartParameters, RunBody]) -> StartResponse:
    """Start a run of this workflow, as `POST /runs` does."""
    return await _start(call, call.name, call.body)


async def _start(
    call: ApiCall[StartParameters, Any], workflow: str, body: RunBody
) -> StartResponse:
    if body.on_conflict == "terminate_existing" or body.id.startswith(SCHEDULE_ID_PREFIX):
        call.identity.require(Role.OPERATE)
    if body.signal and body.update:
        raise ValueError("a start takes a signal or an update, not both")
    if call.parameters.wait_for_result:
        call.identity.require(Role.READ)
        if not call.parameters.wait_for_worker:
            raise ValueError("a result needs a worker; leave out wait_for_worker=false")
    wait_s = wait_s_of(call.parameters.wait)
    options = RunOptions().updated(body.delay, body.timeout, body.timeout_grace, body.memo)
    options = with_queue(options, body.queue, body.priority, body.queue_timeout, body.queue_key)
    options = options.debounced(body.debounce, body.debounce_max).with_headers(body.headers)
    options.check_policy(body.on_conflict, body.reuse)
    request = requests.StartRequest(
        check_id(body.id, what="workflow ID"),
        check_name(workflow, what="workflow's name"),
        check_name(body.version, what="workflow version") if body.version else "",
        payload_of(call.sent["input"]) if body.input else b"",
        hash128(call.key.encode()),
        body.on_conflict,
        body.reuse or "allow_failed_only",
        check_count(changed({}, collect(changes_of(body.search)))),
        trace_context=trace_context_of(call.headers),
        options=None if options.is_empty else options,
        is_id_given=not call.key.startswith(GENERATED_KEY_PREFIX),
        is_reuse_given=body.reuse is not None,
    )
    if given := body.signal or body.update:
        name = check_name(given.name, what="message's name")
        payload = payload_of(call.sent["signal" if body.signal else "update"].get("value"))
        message = StartMessage(given is body.update, name, payload, call.key, is_id_given=True)
        request = with_message(request, message)
    caller = call.target if call.parameters.wait_for_worker else StoringCaller(call.target)
    with continuing_trace(call.headers):
        began = await caller.call(request)
    result: msgspec.Raw | UnsetType = UNSET
    update_differs = False
    if (sent := request.message) is not None and sent.is_update:
        update = requests.UpdateRequest(body.id, began.ordinal, sent.name, sent.payload, call.key)
        deadline_s = monotonic() + wait_s
        answer = await wait_for_update(call, update, wait_s)
        wait_s = max(WAIT_S_MIN, deadline_s - monotonic())
        result, update_differs = answer.result, answer.input_differs
    outcome: ResultResponse | UnsetType = UNSET
    if call.parameters.wait_for_result:
        wanted = requests.ResultRequest(body.id, began.ordinal, wait_s, is_next=began.is_next)
        try:
            outcome = await wait_for_result(call, wanted)
        except EngineError:  # Its status would tell the caller that the start has failed.
            outcome = ResultResponse(RunStatus.RUNNING, None, None)
    return StartResponse(
        body.id,
        began.ordinal,
        began.started_by_me,
        began.input_differs,
        result,
        began.is_next or UNSET,
        update_differs or UNSET,
        outcome,
    )


async def get_workflow_result(call: ApiCall[WaitParameters, None]) -> ResultResponse:
    """Wait for a run of this workflow to end, as `GET /runs/{id}/result` does."""
    info, _ = await call.target.call(requests.ShowRequest(call.workflow_id, call.parameters.run))
    if info.workflow != call.name:
        raise RunNotFound(f"run {info.id}/{info.ordinal} is of the workflow {info.workflow!r}")
    return await get_result(call)


async def get_types(call: ApiCall[NoParameters, None]) -> CodeTypes:
    """Return the JSON Schemas of the workflows, signals, queries and updates."""
    return await call.target.call(requests.CodeTypesRequest())


WORKFLOW = "/workflows/{name}"
ROUTES = (
    ApiRoute(
        "POST",
        "/runs",
        Role.CALL,
        start_run,
        StartResponse,
        StartParameters,
        StartBody,
        takes_key=True,
    ),
    ApiRoute(
        "POST",
        WORKFLOW + "/runs",
        Role.CALL,
        start_workflow,
        StartResponse,
        StartParameters,
        RunBody,
        takes_key=True,
    ),
    ApiRoute(
        "GET",
        f"{WORKFLOW}{RUN}/result",
        Role.READ,
        get_workflow_result,
        ResultResponse,
        WaitParameters,
    ),
    ApiRoute("GET", "/workflows", Role.READ, get_types, CodeTypes),
)
