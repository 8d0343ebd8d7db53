"""The routes that act on many runs."""

from typing import Annotated, Any

import msgspec
from msgspec import Meta
from msgspec.structs import asdict

from fusee.api.requests import ControlVerb, Request
from fusee.base.checksum import hash128
from fusee.base.errors import EngineStopped
from fusee.base.names import check_id
from fusee.client import bulk
from fusee.client.actor import acting_as
from fusee.engine.reports.list_types import BulkFailure, ListRequest
from fusee.web.api.route import ApiCall, ApiRoute, wait_s_of
from fusee.web.api.schemas import Input, Ordinal, ReasonBody, Wait
from fusee.web.api.search_values import Match, search_of
from fusee.web.identity import Role
from fusee.web.values import payload_of


class BulkParameters(Input, frozen=True):
    """Limits how long the server waits for the end of a bulk call."""

    wait: Wait = "30s"


class BulkRun(Input, frozen=True):
    """Names a run."""

    id: Annotated[str, Meta(description="The workflow ID.")]
    run: Ordinal | None = None


class BulkBody(ReasonBody, frozen=True):
    """The runs of a bulk call: either `runs`, or those of `query` and `match`."""

    query: Annotated[str, Meta(description="A filter. For all runs, write run > 0.")] | None = None
    runs: list[BulkRun] | None = None
    match: Match | None = None


class BulkSignalBody(BulkBody, frozen=True):
    """The runs of a bulk call, and the value of their signal."""

    value: Any = None


class BulkResponse(msgspec.Struct, frozen=True):
    """The progress of a bulk call.

    Until `is_finished`, repeat the request with the same idempotency key. That is also safe after
    an error or a restart: no run gets the call twice.
    """

    is_finished: bool
    total: Annotated[int, Meta(description="How many runs the call has selected.")]
    done: Annotated[int, Meta(description="How many have got it.")]
    unchanged: Annotated[int, Meta(description="How many were in the wanted state already.")]
    skipped: Annotated[int, Meta(description="How many had ended, or no longer matched.")]
    failed: Annotated[int, Meta(description="How many have refused it.")]
    failures: Annotated[list[BulkFailure], Meta(description="The first 1,000 of those.")]
    warning: Annotated[str, Meta(description="Why the first run has not read a signal.")] | None


BulkApiCall = ApiCall[BulkParameters, BulkBody]


async def bulk_cancel(call: BulkApiCall) -> BulkResponse:
    """Ask many runs to stop."""
    return await _control(call, "cancel")


async def bulk_terminate(call: BulkApiCall) -> BulkResponse:
    """End many runs at once, without running their code."""
    return await _control(call, "terminate")


async def bulk_pause(call: BulkApiCall) -> BulkResponse:
    """Pause many runs."""
    return await _control(call, "pause")


async def bulk_resume(call: BulkApiCall) -> BulkResponse:
    """Let many paused runs continue."""
    return await _control(call, "resume")


async def bulk_retry(call: BulkApiCall) -> BulkResponse:
    """Continue many failed or held runs.

    A query selects timed-out runs only if it names the status `'timed_out'`.
    """
    return await _run(call, bulk.retry(call.key))


async def bulk_delete(call: BulkApiCall) -> BulkResponse:
    """Permanently delete many runs that have ended."""
    return await _run(call, bulk.delete())


async def bulk_signal(call: ApiCall[BulkParameters, BulkSignalBody]) -> BulkResponse:
    """Send a signal to many runs."""
    payload = b"" if call.body.value is None else payload_of(call.sent["value"])
    return await _run(call, bulk.signal(call.name, payload, call.key))


async def _control(call: BulkApiCall, verb: ControlVerb) -> BulkResponse:
    # With the runs in the ID, a key that has paused some runs can later pause them among others.
    runs = hash128(msgspec.msgpack.encode(_runs_of(call.body))).hex()
    request_id = f"{call.key}\0{runs}" if verb in ("pause", "resume") else call.key
    return await _run(call, bulk.control(verb, "", request_id))


async def _run(call: ApiCall[BulkParameters, Any], template: Request[Any]) -> BulkResponse:
    """Begin a call, or find the one that an equal request has begun, and wait for it."""
    body: BulkBody = call.body
    wait_s, runs = wait_s_of(call.parameters.wait), _runs_of(body)
    if isinstance(runs, ListRequest):
        call.identity.require(Role.READ)
    key = hash128(msgspec.msgpack.encode((call.identity.name, call.key, template, runs)))
    job = call.bulk_jobs.find(key) or await call.bulk_jobs.select(key, call.target, template, runs)
    if not job.has_begun:
        with acting_as(call.identity.name, body.reason):
            job.begin(call.target, template)
    await job.wait(wait_s)
    if job.is_interrupted or (job.is_finished and job.result.failed):
        call.bulk_jobs.forget(key)  # A repetition tries the remaining runs again.
    if job.is_interrupted:
        raise job.error or EngineStopped("the bulk call was interrupted; repeat the request")
    return BulkResponse(job.is_finished, **asdict(job.result), warning=job.warning)


def _runs_of(body: BulkBody) -> ListRequest | bulk.Selection:
    is_search = body.query is not None or body.match is not None
    if is_search and body.runs is None:
        return search_of(body.query or "", body.match)
    if is_search or body.runs is None:
        raise ValueError('give either "query" or "runs"; "match" narrows or replaces a query')
    named = (bulk.RunRef(check_id(one.id, what="workflow ID"), one.run) for one in body.runs)
    return bulk.selection_of(named)


def _route(path: str, role: Role, handler: Any, body: type[BulkBody] = BulkBody) -> ApiRoute:
    path = f"/bulk/{path}"
    return ApiRoute("POST", path, role, handler, BulkResponse, BulkParameters, body, takes_key=True)


ROUTES = (
    _route("cancel", Role.OPERATE, bulk_cancel),
    _route("terminate", Role.OPERATE, bulk_terminate),
    _route("pause", Role.OPERATE, bulk_pause),
    _route("resume", Role.OPERATE, bulk_resume),
    _route("retry", Role.OPERATE, bulk_retry),
    _route("delete", Role.OPERATE, bulk_delete),
    _route("signals/{name}", Role.CALL, bulk_signal, BulkSignalBody),
)
