"""The actions on one run: their confirmation pages, and their execution."""

from dataclasses import replace
from typing import NamedTuple, get_args

from fusee.api import requests
from fusee.base.checksum import hash128
from fusee.base.diagnostics.policy import check_code
from fusee.base.errors import ReservedId
from fusee.base.names import check_id, check_name
from fusee.engine.reports.describe import RunInfo, RunStatus
from fusee.engine.reset_types import Reapply, ResetResult
from fusee.record.schedules import SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW
from fusee.web.identity import Role
from fusee.web.ui import forms
from fusee.web.ui.formats import link
from fusee.web.ui.operation_actions import pause_form_instead
lazy from fusee.web.ui.forms import Form
lazy from fusee.web.ui.page import Page, PageCall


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
            "dismiss",
            "The run leaves the overview's problems, and is otherwise unchanged. If a later run of"
            " this ID fails, that one appears there as usual. You can undismiss the run.",
            "The dismissal is recorded.",
        ),
        RunAction(
            "undismiss",
            "The run returns to the overview's problems, unless it has a later run.",
            "The run is no longer dismissed.",
        ),
        RunAction(
            "pause",
            "Running steps finish, but no step starts until the run is resumed. Signals are"
            " buffered, and the run's time limit still applies.",
            "The run is paused.",
        ),
        RunAction("resume", "The run continues where it was paused.", "The run is resumed."),
        RunAction(
            "reset",
            "A new run takes over from an earlier position, and calls the operations from there"
            " again. If this run is open, it is terminated.",
            "The reset has started this run.",
            is_destructive=True,
        ),
        RunAction(
            "fork",
            "This is a reset to a new ID. The new run has the results before a position, and calls"
            " the operations from there again. This run stays as it is.",
            "The fork has started this run.",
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
_CONTROL_VERBS: dict[str, requests.ControlVerb] = {v: v for v in get_args(requests.ControlVerb)}
_REAPPLY: dict[str, Reapply] = {choice: choice for choice in get_args(Reapply)}


def actions_for(info: RunInfo, *, is_dismissed: bool | None = None) -> list[RunAction]:
    """Return the actions that apply to a run. `is_dismissed` is None if it cannot be dismissed."""
    if info.workflow == SCHEDULE_WORKFLOW:
        return [ACTIONS["retry"]] if info.held and not info.later_runs else []
    names = {"fork"}
    if info.status == RunStatus.RUNNING:
        names |= {"signal", "resume" if info.paused else "pause", "cancel", "terminate"}
    if info.status != RunStatus.CONTINUED and not info.later_runs:
        names.add("reset")
        if info.status in (RunStatus.FAILED, RunStatus.TIMED_OUT) or info.held:
            names.add("retry")
    if is_dismissed:
        names.add("undismiss")
    elif is_dismissed is not None and not info.later_runs:
        names.add("dismiss")
    return [action for action in ACTIONS.values() if action.name in names]


async def confirmation_page(call: PageCall) -> Page:
    """Return the form of an action. For a reset with a position, it lists what runs again."""
    try:
        action, info = await _action_and_run(call)
    except ReservedId as refusal:
        if call.parameters["do"] not in ("pause", "cancel", "terminate"):
            raise
        name = call.run()[0].removeprefix(SCHEDULE_ID_PREFIX)
        return await pause_form_instead(call, name, refusal)
    if action.name not in ("reset", "fork") or not call.parameters.get("to"):
        return _page(action, info, forms.new_form())
    form = forms.new_form(**{n: call.parameters.get(n, "") for n in ("to", "reapply", "new_id")})
    if action.name == "fork" and "new_id" not in call.parameters:  # From a row of the timeline.
        return _page(action, info, form)
    try:
        plan = await call.target.call(_reset_request(call, action, info, form, is_dry_run=True))
    except Exception as error:
        return _page(action, info, form, error)
    return _page(action, info, form, plan=plan)


async def execute(call: PageCall, form: Form) -> Page | str:
    """Execute an action. Return the URL to continue at, or the form with the reason it failed."""
    action, info = await _action_and_run(call)
    try:
        shown = await _send(call, action, info, form)
    except Exception as error:
        return _page(action, info, form, error)
    return link("run", **{"id": info.id, "run": info.ordinal, "done": action.name, **shown})


async def _action_and_run(call: PageCall) -> tuple[RunAction, RunInfo]:
    action = ACTIONS.get(call.parameters.get("do", ""))
    forms.require(call, Role.READ if action is None else action.role)
    if action is None:
        raise ValueError(f"there is no such action; the actions are: {', '.join(ACTIONS)}")
    page = await call.target.call(requests.JournalPageRequest(*call.run(), first=0, limit=1))
    info = page.info
    # The engine accepts a termination, which deletes the schedule.
    if info.workflow == SCHEDULE_WORKFLOW and action not in actions_for(info):
        raise ReservedId(
            f"cannot {action.name} {info.id!r}, because it is a schedule; use the schedule's page"
        )
    return action, info


async def _send(call: PageCall, action: RunAction, info: RunInfo, form: Form) -> dict[str, object]:
    """Send the request of an action, and return the parameters of the run's page that follows."""
    target, request_id = call.target, _request_id(form)
    if action.name == "signal":
        name, payload = forms.signal_in(form)
        signal = requests.SignalRequest(
            info.id, info.ordinal, name, payload, request_id.hex(), stops_at_reset=True
        )
        if await target.call(signal):
            raise ValueError("this form has already sent another value; open it again")
        return {"signal": signal.signal_id}
    if action.name == "retry":
        code = check_code(form["accept"]) if form.get("accept") else ""
        retry = requests.RetryRequest(
            info.id, info.ordinal, request_id, info.ordinal, accepted_code=code
        )
        return {"run": (await target.call(retry)).ordinal}
    if action.name in ("dismiss", "undismiss"):
        await target.call(requests.DismissRequest(info.id, info.ordinal, action.name == "dismiss"))
        return {}
    if verb := _CONTROL_VERBS.get(action.name):
        control = requests.ControlRequest(
            info.id, info.ordinal, verb, "", request_id, is_retry=True, stops_at_reset=True
        )
        return {"run": (await target.call(control)).ordinal}
    reset = _reset_request(call, action, info, form, is_dry_run=False)
    return {"id": reset.workflow_id, "run": (await target.call(reset)).ordinal}


def _request_id(form: Form) -> bytes:
    return hash128(forms.request_id(form).encode())


def _reset_request(
    call: PageCall, action: RunAction, info: RunInfo, form: Form, *, is_dry_run: bool
) -> requests.ResetRequest | requests.ForkRequest:
    fields = replace(call, parameters=form)
    text = form.get("to", "").strip()
    position = fields.number("to", requests.EVERY_POSITION) if text.isdecimal() else None
    reapply = _REAPPLY.get(form.get("reapply") or "all")
    if reapply is None:
        raise ValueError(f"reapply must be one of: {', '.join(_REAPPLY)}")
    request = requests.ResetRequest(
        info.id,
        info.ordinal,
        _request_id(form),
        position or check_name(text, what="name of an operation"),
        reapply,
        # The user has seen the operations up to here. The engine refuses to repeat later ones.
        confirmed_to=fields.number("confirmed_to", requests.EVERY_POSITION) or 0,
        is_dry_run=is_dry_run,
    )
    if action.name == "reset":
        return request
    return request.into(check_id(form.get("new_id", "").strip(), what="new ID"))


def _page(
    action: RunAction,
    info: RunInfo,
    form: Form,
    error: Exception | None = None,
    *,
    plan: ResetResult | None = None,
) -> Page:
    return forms.form_page("action.html", form, error, action=action, info=info, plan=plan)
