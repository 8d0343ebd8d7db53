"""The routes of the queues of runs."""

import uuid
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from fusee.api import requests
from fusee.base.limits import LIMIT_SIZE_MAX
from fusee.engine.reports.list_types import QueueInfo
from fusee.sdk.queues import checked_rule
from fusee.web.api.route import ApiCall, ApiRoute
from fusee.web.api.schemas import Duration, NoParameters, ReasonBody
from fusee.web.identity import Role
lazy from fusee.record.kinds import QueueRule

Bound = Annotated[int, Meta(ge=1, le=LIMIT_SIZE_MAX)]


class QueueBody(ReasonBody, frozen=True, kw_only=True):
    """The new bounds of a queue. One that is left out keeps its value."""

    concurrency: Bound | None = None
    concurrency_per_key: Bound | None = None
    rate: Bound | None = None
    per: Duration | None = None
    burst: Bound | None = None
    max_waiting: Bound | None = None


class QueuesResponse(msgspec.Struct, frozen=True):
    """Queues with their bounds and their present use, sorted by name."""

    queues: list[QueueInfo]


async def list_queues(call: ApiCall[NoParameters, None]) -> QueuesResponse:
    """List the queues."""
    return QueuesResponse(await call.target.call(requests.ListQueuesRequest()))


async def set_queue(call: ApiCall[NoParameters, QueueBody]) -> QueuesResponse:
    """Change some bounds of a queue, until it is reset."""
    body = call.body
    bounds = body.concurrency, body.concurrency_per_key, body.rate, body.per, body.burst
    return await _change(call, "set", checked_rule(call.name, *bounds, body.max_waiting))


async def reset_queue(call: ApiCall[NoParameters, ReasonBody]) -> QueuesResponse:
    """Remove the changed bounds of a queue, so that the code's definition applies again."""
    return await _change(call, "reset", checked_rule(call.name))


async def pause_queue(call: ApiCall[NoParameters, ReasonBody]) -> QueuesResponse:
    """Admit no further run. Runs with a slot go on, and starts are still accepted."""
    return await _change(call, "pause", checked_rule(call.name))


async def resume_queue(call: ApiCall[NoParameters, ReasonBody]) -> QueuesResponse:
    """Admit runs again."""
    return await _change(call, "resume", checked_rule(call.name))


async def _change(
    call: ApiCall[NoParameters, Any], verb: requests.QueueVerb, rule: QueueRule
) -> QueuesResponse:
    return QueuesResponse(
        await call.target.call(requests.ChangeQueueRequest.checked(verb, rule, uuid.uuid4().hex))
    )


_QUEUE = "/queues/{name}"
ROUTES = (
    ApiRoute("GET", "/queues", Role.READ, list_queues, QueuesResponse),
    ApiRoute("PUT", _QUEUE, Role.OPERATE, set_queue, QueuesResponse, body=QueueBody),
    *(
        ApiRoute("POST", f"{_QUEUE}/{verb}", Role.OPERATE, handler, QueuesResponse, body=ReasonBody)
        for verb, handler in (
            ("reset", reset_queue),
            ("pause", pause_queue),
            ("resume", resume_queue),
        )
    ),
)
