"""The actions on a run: their confirmation pages, and their execution.

A confirmation page has a random request ID, so a form that is sent twice takes effect once.
"""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING, NamedTuple, get_args

from fusee.api import requests
from fusee.base.checksum import hash128
from fusee.base.errors import ReservedId
from fusee.base.names import check_id, check_name, check_reason
from fusee.engine.reports.describe import RunStatus
from fusee.engine.reset_types import Reapply
from fusee.record.failure.recorded import text_of
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.web.errors import INTERNAL_ERROR, status_of
from fusee.web.identity import AccessDenied, Role
from fusee.web.ui.formats import link
from fusee.web.ui.page import Page, PageCall
from fusee.web.values import parse_json, payload_of

if TYPE_CHECKING:
    from collections.abc import Mapping

    from fusee.engine.reports.describe import RunInfo
    from fusee.engine.reset_types import ResetResult


class RunAction(NamedTuple):
    """An action's name, what its confirmation says, and what the run's page says afterwards."""

    name: str
    effect: str
    done: str
    is_destructive: bool = False
    role: Role = Role.OPERATE


ACTIONS = {
    action.name: action
    for action in (
        RunAction(
            "signal",
            "The run receives this signal. It cannot be taken back.",
            "The signal is recorded.",
            role=Role.CALL,
        ),
        RunAction(
            "retry",
            "A failed run continues as a new run, which calls the failed step again. A held run"
            " tries its code again.",
            "The retry is recorded.",
        ),
        RunAction(
            "reset",
            "A new run takes over from an earlier position, and calls the operations from there"
            " again. If this run is open, it is terminated.",
            "The reset has started this run.",
            is_destructive=True,
        ),
        RunAction(
            "cancel",
            "The run's code receives a cancellation, and may clean up before it ends.",
            "The cancellation is recorded.",
            is_destructive=True,
        ),
        RunAction(
            "terminate",
            "The run ends at once. None of its code runs, so nothing is cleaned up or compensated.",
            "The run is terminated.",
            is_destructive=True,
        ),
    )
}


def actions_for(info: RunInfo) -> list[RunAction]:
    """Return the actions that apply to a run in its present state."""
    if info.later_runs:  # Only the newest run of an ID can be reset or retried.
        return []
    if info.workflow == SCHEDULE_WORKFLOW:
        return [ACTIONS["retry"]] if info.held else []
    names: set[str] = set() if info.status == RunStatus.CONTINUED else {"reset"}
    if info.status == RunStatus.RUNNING:
        names |= {"signal", "cancel", "terminate"}
    if info.status in (RunStatus.FAILED, RunStatus.TIMED_OUT) or info.held:
        names.add("retry")
    return [action for action in ACTIONS.values() if action.name in names]


async def confirmation_page(call: PageCall) -> Page:
    """Return the form of an action. For a reset with a position, it lists what runs again."""
    action, info = await _action_and_run(call)
    form = {"request": secrets.token_hex(16)}
    if action.name != "reset" or not call.parameters.get("to"):
        return _form_page(action, info, form)
    form |= {name: call.parameters.get(name, "") for name in ("to", "reapply")}
    try:
        plan = await call.target.call(_reset_request(call, info, form, is_dry_run=True))
    except Exception as error:
        return _refused_page(action, info, form, error)
    return _form_page(action, info, form, plan=plan)


async def execute(call: PageCall, form: Mapping[str, str]) -> Page | str:
    """Execute an action. Return the URL to continue at, or the form with the reason it failed."""
    action, info = await _action_and_run(call)
    try:
        ordinal = await _send(call, action.name, info, form)
    except Exception as error:
        return _refused_page(action, info, form, error)
    signal_id = _request_id(form).hex() if action.name == "signal" else None
    return link("run", id=info.id, run=ordinal, done=action.name, signal=signal_id)


async def _action_and_run(call: PageCall) -> tuple[RunAction, RunInfo]:
    if not call.allows_actions:
        raise AccessDenied(403, "actions are off; the setting web.actions turns them on")
    action = ACTIONS.get(call.parameters.get("do", ""))
    if action is None:
        raise ValueError(f"there is no such action; the actions are: {', '.join(ACTIONS)}")
    call.identity.require(action.role)
    page = await call.target.call(requests.JournalPageRequest(*call.run(), first=0, limit=1))
    info = page.info
    # The engine accepts a termination, which deletes the schedule.
    if info.workflow == SCHEDULE_WORKFLOW and action not in actions_for(info):
        raise ReservedId(
            f"cannot {action.name} {info.id!r}, because it is a schedule; use the schedule's page"
        )
    return action, info


async def _send(call: PageCall, name: str, info: RunInfo, form: Mapping[str, str]) -> int:
    """Send the request of an action, and return the ordinal of the run to show next."""
    target, request_id = call.target, _request_id(form)
    if name == "signal":
        text = form.get("value", "").strip()
        payload = payload_of(parse_json(text.encode()) if text else None, target.format_level)
        signal = check_name(form.get("name", "").strip(), what="signal's name")
        request = requests.SignalRequest(info.id, info.ordinal, signal, payload, request_id.hex())
        if await target.call(request):
            raise ValueError("this form has already sent another value; open it again")
    elif name == "reset":
        return (await target.call(_reset_request(call, info, form, is_dry_run=False))).ordinal
    elif name == "retry":
        retry = requests.RetryRequest(info.id, info.ordinal, request_id, info.ordinal)
        return (await target.call(retry)).ordinal
    else:
        verb: requests.ControlVerb = "cancel" if name == "cancel" else "terminate"
        reason = check_reason(form.get("reason", ""))
        await target.call(
            requests.ControlRequest(info.id, info.ordinal, verb, reason, request_id, is_retry=True)
        )
    return info.ordinal


def _request_id(form: Mapping[str, str]) -> bytes:
    return hash128(check_id(form.get("request", ""), what="form's request ID").encode())


def _reset_request(
    call: PageCall, info: RunInfo, form: Mapping[str, str], *, is_dry_run: bool
) -> requests.ResetRequest:
    fields = PageCall(call.target, form, call.allows_actions, call.identity)
    text = form.get("to", "").strip()
    position = fields.number("to", requests.EVERY_POSITION) if text.isdecimal() else None
    choices: dict[str, Reapply] = {choice: choice for choice in get_args(Reapply)}
    reapply = choices.get(form.get("reapply") or "all")
    if reapply is None:
        raise ValueError(f"reapply must be one of: {', '.join(choices)}")
    return requests.ResetRequest(
        info.id,
        info.ordinal,
        _request_id(form),
        position or check_name(text, what="name of an operation"),
        reapply,
        # The user has seen the operations up to here. The engine refuses to repeat later ones.
        confirmed_to=fields.number("confirmed_to", requests.EVERY_POSITION) or 0,
        is_dry_run=is_dry_run,
    )


def _refused_page(
    action: RunAction, info: RunInfo, form: Mapping[str, str], error: Exception
) -> Page:
    status = status_of(error)
    if status == INTERNAL_ERROR:
        raise error
    return _form_page(action, info, form, problem=text_of(error), status=status)


def _form_page(
    action: RunAction,
    info: RunInfo,
    form: Mapping[str, str],
    *,
    plan: ResetResult | None = None,
    problem: str = "",
    status: int = 200,
) -> Page:
    values = {"action": action, "info": info, "form": form, "plan": plan, "problem": problem}
    return Page("action.html", values, status)
