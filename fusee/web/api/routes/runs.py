"""The routes that list and describe runs."""

from typing import Annotated, Any

import msgspec
from msgspec import Meta

from fusee.admin.run_tree import tree_of
from fusee.api import requests
from fusee.engine.reports.describe import JournalEntry, RunInfo, RunStatus, status_word
from fusee.engine.reports.tree import RunTree
from fusee.record.kinds import Closed, Status
from fusee.values.failure.brief import describe_failure
from fusee.web.api.failures import raised_error_of
from fusee.web.api.route import RUN, ApiCall, ApiRoute, json_of, wait_s_of
from fusee.web.api.schemas import (
    ErrorDetail,
    Input,
    ListParameters,
    ListResponse,
    MatchText,
    ResultResponse,
    RunParameters,
    RunSummary,
    WaitParameters,
)
from fusee.web.api.search_values import search_of
from fusee.web.identity import Role

_ERROR_TYPES = {
    Status.CANCELLED: "WorkflowCancelled",
    Status.TERMINATED: "WorkflowTerminated",
    Status.TIMED_OUT: "WorkflowTimedOut",
}


class CountParameters(Input, frozen=True):
    """Selects the runs to count."""

    query: Annotated[str, Meta(description="A filter, perhaps with GROUP BY.")] = ""
    match: MatchText | None = None


class JournalParameters(RunParameters, frozen=True):
    """Selects a run, and the form of its large inputs."""

    full_inputs: Annotated[bool, Meta(description="False abbreviates repeated parts.")] = True


class GroupCount(msgspec.Struct, frozen=True):
    """How many runs have one value in the field of `GROUP BY`."""

    value: str | None
    count: int


class CountResponse(msgspec.Struct, frozen=True):
    """How many runs match. `groups` is empty unless the query has `GROUP BY`."""

    total: int
    groups: list[GroupCount]


class JournalResponse(msgspec.Struct, frozen=True):
    """The operations of a run, in the order in which its code called them."""

    entries: list[JournalEntry]


async def list_runs(call: ApiCall[ListParameters, None]) -> ListResponse:
    """List the runs that match a query, newest first."""
    wanted = call.parameters
    search = search_of(wanted.query, wanted.match)
    page = await call.target.call(
        requests.ListRunsRequest(search.query, wanted.limit, wanted.cursor, search.keys)
    )
    runs = [
        RunSummary(
            *(row.id, row.ordinal, row.workflow, row.version, row.status, row.held),
            *(row.started_at, row.closed_at),
            attributes={name: one.shown for name, one in row.attributes.items()},
            state=row.state,
            step=row.step,
            attempt=row.attempt,
            error=row.error,
            error_type=row.error_type,
            has_later_run=row.has_later_run,
            build=row.build,
        )
        for row in page.rows
    ]
    return ListResponse(runs, page.cursor)


async def count_runs(call: ApiCall[CountParameters, None]) -> CountResponse:
    """Count the runs that match a query."""
    search = search_of(call.parameters.query, call.parameters.match)
    count = await call.target.call(requests.CountRunsRequest(search.query, search.keys))
    return CountResponse(count.total, [GroupCount(*group) for group in count.groups.items()])


async def get_journal(call: ApiCall[JournalParameters, None]) -> JournalResponse:
    """Return the operations of a run."""
    wanted = call.parameters
    request = requests.ShowRequest(call.workflow_id, wanted.run, True, wanted.full_inputs)
    return JournalResponse((await call.target.call(request))[1])


async def get_tree(call: ApiCall[RunParameters, None]) -> RunTree:
    """Return a run together with the runs that are linked to it."""
    return await tree_of(call.target, call.workflow_id, call.parameters.run)


async def describe_run(call: ApiCall[RunParameters, None]) -> RunInfo:
    """Describe a run: its status, and what it is waiting for."""
    info, _ = await call.target.call(requests.ShowRequest(call.workflow_id, call.parameters.run))
    return info


async def get_result(call: ApiCall[WaitParameters, None]) -> ResultResponse:
    """Wait for a run to end, and return its result or error.

    If the run is still open when the wait ends, its status is `running`; ask again. The result of a
    run that has continued as new is that of the last run of its chain.
    """
    wait_s = wait_s_of(call.parameters.wait)
    return await wait_for_result(
        call, requests.ResultRequest(call.workflow_id, call.parameters.run, wait_s)
    )


async def wait_for_result(
    call: ApiCall[Any, Any], request: requests.ResultRequest
) -> ResultResponse:
    """Return the end of a run, or the status `running` if the request's time passes first."""
    workflow_id, ordinal = request.workflow_id, request.ordinal
    try:
        _, closed = await call.target.call(request)
    except TimeoutError:
        if request.is_next:  # The awaited run may not exist yet.
            return ResultResponse(RunStatus.RUNNING, None, None)
        # A short wait can end before the primary has answered, so ask what the status is.
        info, _ = await call.target.call(requests.ShowRequest(workflow_id, ordinal))
        if info.status in (RunStatus.RUNNING, RunStatus.CONTINUED):
            return ResultResponse(RunStatus.RUNNING, None, None)
        _, closed = await call.target.call(requests.ResultRequest(workflow_id, info.ordinal))
    return result_of(closed)


def result_of(closed: Closed) -> ResultResponse:
    """Return the answer about a run that has ended."""
    status = Status(closed.status)
    if status is Status.COMPLETED:
        return ResultResponse(RunStatus.COMPLETED, json_of(closed.payload), None)
    if status is Status.FAILED:
        kind, message = describe_failure(closed.payload)
        error = ErrorDetail(kind.rpartition(":")[2], message)
        return ResultResponse(RunStatus.FAILED, None, error, raised_error_of(closed.payload))
    error = ErrorDetail(_ERROR_TYPES[status], closed.reason)
    return ResultResponse(status_word(status), None, error)


ROUTES = (
    ApiRoute("GET", "/runs", Role.READ, list_runs, ListResponse, ListParameters),
    ApiRoute("GET", "/count", Role.READ, count_runs, CountResponse, CountParameters),
    ApiRoute("GET", RUN + "/journal", Role.READ, get_journal, JournalResponse, JournalParameters),
    ApiRoute("GET", RUN + "/tree", Role.READ, get_tree, RunTree, RunParameters),
    ApiRoute("GET", RUN, Role.READ, describe_run, RunInfo, RunParameters),
    ApiRoute("GET", RUN + "/result", Role.READ, get_result, ResultResponse, WaitParameters),
)
