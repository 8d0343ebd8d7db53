"""The routes that start runs."""

from __future__ import annotations

from fusee.api import requests
from fusee.api.run_options import RunOptions
from fusee.base.checksum import hash128
from fusee.base.names import check_id, check_name
from fusee.web.api.route import ApiCall, ApiRoute
from fusee.web.api.schemas import (
    NoParameters,
    StartBody,
    StartResponse,
)
from fusee.web.identity import Role
from fusee.web.values import payload_of


async def start_run(call: ApiCall[NoParameters, StartBody]) -> StartResponse:
    """Start a run.

    The input is checked against the workflow's types. The answer comes once the start is durable.
    """
    body = call.body
    if body.on_conflict == "terminate_existing":
        call.identity.require(Role.OPERATE)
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


ROUTES = (
    ApiRoute("POST", "/runs", Role.CALL, start_run, StartResponse, body=StartBody, takes_key=True),
)
