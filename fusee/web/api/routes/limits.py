"""The routes of concurrency limits and rate limits."""

import uuid
from typing import Annotated

import msgspec
from msgspec import Meta

from fusee.api import requests
from fusee.base.limits import LIMIT_SIZE_MAX
from fusee.engine.steps.permits import LimitInfo
from fusee.sdk.limits import check_limit_name, check_period
from fusee.web.api.route import ApiCall, ApiRoute
from fusee.web.api.schemas import Duration, NoParameters, ReasonBody
from fusee.web.identity import Role


class LimitBody(ReasonBody, frozen=True, kw_only=True):
    """The new size of a limit. Without `per` or `burst`, a rate limit keeps its present one."""

    size: Annotated[int, Meta(ge=0, le=LIMIT_SIZE_MAX)]
    per: Duration | None = None
    burst: Annotated[int, Meta(ge=1, le=LIMIT_SIZE_MAX)] | None = None


class LimitsResponse(msgspec.Struct, frozen=True):
    """Limits with their sizes and their present use, sorted by name."""

    limits: list[LimitInfo]


async def list_limits(call: ApiCall[NoParameters, None]) -> LimitsResponse:
    """List the known limits."""
    return LimitsResponse(await call.target.call(requests.ListLimitsRequest()))


async def set_limit(call: ApiCall[NoParameters, LimitBody]) -> LimitsResponse:
    """Change a limit for all its keys, until it is reset."""
    body = call.body
    per_us = 0 if body.per is None else check_period(body.per)
    name = check_limit_name(call.name)
    request = requests.ChangeLimitRequest(
        name, body.size, uuid.uuid4().hex, per_us, body.burst or 0
    )
    return LimitsResponse(await call.target.call(request))


async def reset_limit(call: ApiCall[NoParameters, ReasonBody]) -> LimitsResponse:
    """Remove the change of a limit, so that the code's definition applies again."""
    request = requests.ChangeLimitRequest(check_limit_name(call.name), None, uuid.uuid4().hex)
    return LimitsResponse(await call.target.call(request))


_LIMIT = "/limits/{name}"
ROUTES = (
    ApiRoute("GET", "/limits", Role.READ, list_limits, LimitsResponse),
    ApiRoute("PUT", _LIMIT, Role.OPERATE, set_limit, LimitsResponse, body=LimitBody),
    ApiRoute("POST", _LIMIT + "/reset", Role.OPERATE, reset_limit, LimitsResponse, body=ReasonBody),
)
