"""The routes of signals, queries and updates."""

from __future__ import annotations

import asyncio
from typing import Any

from fusee.api import requests
from fusee.base.errors import OutcomeUnknown
from fusee.client.updates import result_of, send_update
from fusee.record.schedules import SCHEDULE_ID_PREFIX
from fusee.web.api.route import IDEMPOTENCY_HEADER, RUN, ApiCall, ApiRoute, json_of, wait_s_of
from fusee.web.api.schemas import (
    RunParameters,
    SignalResponse,
    ValueResponse,
    WaitParameters,
)
from fusee.web.identity import Role


async def signal_run(call: ApiCall[RunParameters, Any]) -> SignalResponse:
    """Send a signal to a run. The body is its value."""
    request = requests.SignalRequest(
        call.workflow_id, call.parameters.run, call.name, call.payload, call.key
    )
    return SignalResponse(await call.target.call(request))


async def query_run(call: ApiCall[RunParameters, Any]) -> ValueResponse:
    """Call a query handler of a run. The body is its input."""
    request = requests.QueryRequest(call.workflow_id, call.parameters.run, call.name, call.payload)
    return ValueResponse(json_of(await call.target.call(request)))


async def update_run(call: ApiCall[WaitParameters, Any]) -> ValueResponse:
    """Send an update to a run, and wait for its result. The body is its input.

    If the wait ends first, the status is 504 and the update may still take effect. Repeat the
    request with the same idempotency key to wait again.
    """
    workflow_id, name = call.workflow_id, call.name
    if workflow_id.startswith(SCHEDULE_ID_PREFIX):  # Its updates change or delete the schedule.
        call.identity.require(Role.OPERATE)
    request = requests.UpdateRequest(workflow_id, call.parameters.run, name, call.payload, call.key)
    try:
        async with asyncio.timeout(wait_s_of(call.parameters.wait)):
            reply = await send_update(call.target, request)
    except TimeoutError:
        raise OutcomeUnknown(
            f"update {name!r} has not ended yet; to wait again, repeat the request with the header"
            f" `{IDEMPOTENCY_HEADER}: {call.key}`",
            call.key,
        ) from None
    return ValueResponse(json_of(result_of(workflow_id, name, reply)))


ROUTES = (
    ApiRoute(
        "POST",
        RUN + "/signals/{name}",
        Role.CALL,
        signal_run,
        SignalResponse,
        RunParameters,
        Any,
        takes_key=True,
    ),
    ApiRoute(
        "POST", RUN + "/queries/{name}", Role.READ, query_run, ValueResponse, RunParameters, Any
    ),
    ApiRoute(
        "POST",
        RUN + "/updates/{name}",
        Role.CALL,
        update_run,
        ValueResponse,
        WaitParameters,
        Any,
        takes_key=True,
    ),
)
