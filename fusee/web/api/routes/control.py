"""The routes of operators' actions on one run."""

from __future__ import annotations

from fusee.api import requests
from fusee.base.checksum import hash128
from fusee.base.names import check_reason
from fusee.web.api.route import RUN, ApiCall, ApiRoute
from fusee.web.api.schemas import (
    EmptyResponse,
    ReasonBody,
    RunParameters,
)
from fusee.web.identity import Role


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
            call.workflow_id, call.parameters.run, verb, reason, request_id, is_retry=True
        )
    )
    return EmptyResponse()


ROUTES = tuple(
    ApiRoute(
        "POST",
        f"{RUN}/{verb}",
        Role.OPERATE,
        handler,
        EmptyResponse,
        RunParameters,
        ReasonBody,
        takes_key=True,
    )
    for verb, handler in (("cancel", cancel_run), ("terminate", terminate_run))
)
