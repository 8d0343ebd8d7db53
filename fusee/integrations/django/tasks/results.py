"""Read the result of a task from its row in the outbox, or from its newest run."""

from functools import partial
from typing import Any

import msgspec

import fusee
from fusee.api.requests import JournalPageRequest, ResultRequest, ShowRequest
from fusee.integrations.django.tasks import api
from fusee.integrations.django.tasks.call import Call, result_of, with_value
from fusee.integrations.django.tasks.workflow import run_task
lazy from fusee.api.requests import StartRequest
lazy from fusee.engine.reports.describe import RunInfo
lazy from fusee.integrations.django.tasks.link import Link

type Input = tuple[Call, list[Any], dict[str, Any]]

_ENDINGS = {
    fusee.RunStatus.CANCELLED: "fusee.WorkflowCancelled",
    fusee.RunStatus.TERMINATED: "fusee.WorkflowTerminated",
    fusee.RunStatus.TIMED_OUT: "fusee.WorkflowTimedOut",
}


def decoded(data: bytes) -> Input:
    """Return the input of a run, or that of its step."""
    args, kwargs = run_task.signature.decode_call(data)
    given = dict(zip(("call", "args", "kwargs"), args, strict=False)) | kwargs
    return given["call"], given["args"], given["kwargs"]


def result_of_row(start: StartRequest, refusal: str) -> api.TaskResult[Any]:
    """Return the result of a task that is in the outbox."""
    given, errors = decoded(start.input), []
    if refusal:
        errors = [("fusee.EngineError", f"the engine refused the task: {refusal}")]
    elif given[0].stage == "cancelled":
        errors = [(_ENDINGS[fusee.RunStatus.CANCELLED], "the task was cancelled in the outbox")]
    status = api.TaskResultStatus.FAILED if errors else api.TaskResultStatus.READY
    return result_of(start.workflow_id, *given, status, errors=errors)


def result_of_run(link: Link, result_id: str) -> api.TaskResult[Any]:
    """Return the result of a task that has left the outbox. Raises `RunNotFound`."""
    info, journal = link.call(ShowRequest(result_id, None, with_journal=True))
    if info.workflow != run_task.name:
        raise api.TaskResultDoesNotExist(result_id)
    step = next((one for one in journal if (one.position, one.kind) == (1, "step")), None)
    given = _waiting_input(link, info) if step is None else decoded(step.input.encode())
    is_open = info.status in (fusee.RunStatus.RUNNING, fusee.RunStatus.CONTINUED)
    has_begun = given[0].stage != "handed_back" and not (is_open and _waits(info))
    started_at = step.at if step is not None and has_begun else None
    result = partial(result_of, result_id, *given, started_at=started_at)
    status = api.TaskResultStatus
    if is_open:
        return result(status.READY if started_at is None else status.RUNNING)
    if info.status is fusee.RunStatus.COMPLETED:
        _, closed = link.call(ResultRequest(result_id, info.ordinal, is_exact=True))
        value = run_task.signature.result_codec.decode_stored(closed.payload)
        return with_value(result(status.SUCCESSFUL, finished_at=info.closed_at), value)
    if info.status is fusee.RunStatus.FAILED and (failure := info.failure) is not None:
        error = f"{failure.module}.{failure.type}", str(failure)
    else:
        text = f"the run has ended as {info.status}: {info.close_reason or 'no reason was given'}"
        error = _ENDINGS.get(info.status, "fusee.WorkflowFailed"), text
    return result(status.FAILED, finished_at=info.closed_at, errors=[error])


def _waits(info: RunInfo) -> bool:
    """Return whether an open run is held, or waits for its slot or for a command."""
    if info.state in ("held", "queued"):
        return True
    return any(step.waits_for_pool or step.pool is None for step in info.pending)


def _waiting_input(link: Link, info: RunInfo) -> Input:
    """Return the input of a run that has no step yet. The engine shortens a large one."""
    page = link.call(JournalPageRequest(info.id, info.ordinal, 1, 1))
    try:
        return decoded(page.input.encode())
    except fusee.PayloadError:
        return msgspec.convert(info.memo, Call), [], {}
