"""The actions on schedules, limits and queues."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple, cast, get_args
lazy from datetime import datetime

from fusee.api.requests import (
    ChangeLimitRequest,
    ChangeQueueRequest,
    ListLimitsRequest,
    ListQueuesRequest,
    QueueVerb,
)
from fusee.base.checksum import hash128
from fusee.base.durations import instant
from fusee.base.errors import ScheduleNotFound, UnknownLimit, UnknownQueue
from fusee.base.limits import LIMIT_SIZE_MAX
from fusee.client.schedules import RunWaits, ScheduleClient
from fusee.sdk.limits import check_period
from fusee.sdk.queues import checked_rule
from fusee.sdk.schedules.calendar import US_PER_S
from fusee.sdk.schedules.state import Overlap
from fusee.search.instants import parse_instant
from fusee.web.identity import Role
from fusee.web.ui import forms
from fusee.web.ui.formats import link
lazy from fusee.engine.reports.list_types import QueueInfo
lazy from fusee.engine.steps.permits import LimitInfo
lazy from fusee.sdk.schedules.messages import ScheduleListRow
lazy from fusee.web.ui.forms import Form
lazy from fusee.web.ui.page import Page, PageCall

SCHEDULE_EFFECTS = {
    "pause": "The schedule starts no runs until it is resumed, and does not catch up on the times"
    " that pass. Its open runs go on.",
    "resume": "The schedule starts runs again, from its next time on.",
    "trigger": "The schedule starts an extra run now, even if it is paused.",
    "backfill": "The schedule starts a run for each of its times in this period that has not had"
    " one. Both ends count.",
}


class _ScheduleAction(NamedTuple):
    name: str
    row: ScheduleListRow


async def schedule_form(call: PageCall) -> Page:
    """Return the form of an action on a schedule."""
    return _schedule_page(await _schedule_action(call), forms.new_form())


async def pause_form_instead(call: PageCall, name: str, refusal: Exception) -> Page:
    """Return the form that pauses a schedule, below the refusal to stop the schedule's own run."""
    pausing = replace(call, parameters={"do": "pause", "name": name})
    return _schedule_page(await _schedule_action(pausing), forms.new_form(), refusal)


async def change_schedule(call: PageCall, form: Form) -> Page | str:
    """Execute an action on a schedule, and return the URL of its page, or the refused form."""
    action = await _schedule_action(call)
    name, started = action.row.name, None
    try:
        request_id = forms.request_id(form)
        client = ScheduleClient(call.target, lambda: request_id)
        overlap = cast("Overlap | None", form.get("overlap"))  # The client checks it.
        if action.name == "pause":
            await client.pause(name, form.get("reason", ""))
        elif action.name == "resume":
            await client.resume(name)
        elif action.name == "trigger":
            started = int(await client.trigger(name, overlap, awaits_worker=False) is not None)
        else:
            period = _time_in(form, "from"), _time_in(form, "to")
            policy, repeat = overlap or "buffer_all", "repeat" in form
            started = (await client.backfill(name, *period, policy, repeat=repeat)).accepted
    except RunWaits:
        started = 1  # The schedule's page says why.
    except Exception as error:
        return _schedule_page(action, form, error)
    return link("schedule", name=name, done=action.name, started=started)


async def _schedule_action(call: PageCall) -> _ScheduleAction:
    forms.require(call, Role.OPERATE)
    action, name = call.parameters.get("do", ""), call.parameters.get("name", "")
    if action not in SCHEDULE_EFFECTS:
        raise ValueError(f"there is no such action; the actions are: {', '.join(SCHEDULE_EFFECTS)}")
    row = next(
        (row for row in await ScheduleClient(call.target, str).rows() if row.name == name), None
    )
    if row is None:
        raise ScheduleNotFound(f"there is no schedule {name!r}")
    return _ScheduleAction(action, row)


def _time_in(form: Form, field: str) -> datetime:
    text = form.get(field, "").strip()
    if (found := parse_instant(text)) is None:
        raise ValueError(f"{field}: {text[:40]!r} is no time; write it like 2026-06-02 14:00")
    return instant(found.at_us)


def _schedule_page(action: _ScheduleAction, form: Form, error: Exception | None = None) -> Page:
    values = {"effect": SCHEDULE_EFFECTS[action.name], "overlaps": get_args(Overlap)}
    return forms.form_page("schedule_action.html", form, error, action=action, **values)


# ---------------------------------------------------------------- limits


async def limit_form(call: PageCall) -> Page:
    """Return the form that changes a limit."""
    limit = await _limit(call)
    return forms.form_page("limit.html", forms.new_form(size=str(limit.size)), limit=limit)


async def change_limit(call: PageCall, form: Form) -> Page | str:
    """Change a limit or remove its change. Return the URL of the list, or the refused form."""
    limit = await _limit(call)
    try:
        verb = "restore" if "restore" in form else "set"
        request = ChangeLimitRequest(limit.name, None, _request_id(form, verb))
        if verb == "set":
            fields, per = replace(call, parameters=form), _period_in(form)
            size = fields.number("size", LIMIT_SIZE_MAX, lowest=0)
            if size is None:
                raise ValueError("give the new size")
            per_us = 0 if per is None else check_period(per)
            burst = fields.number("burst", LIMIT_SIZE_MAX) or 0
            request = ChangeLimitRequest(limit.name, size, request.request_id, per_us, burst)
        limit = next(iter(await call.target.call(request)), limit)
        if verb == "set":
            per_s = request.per_us / US_PER_S or None
            _check_applied(limit, size=request.size, per_s=per_s, burst=request.burst or None)
    except Exception as error:
        return forms.form_page("limit.html", form, error, limit=limit)
    return link("limits", done="change")


def _request_id(form: Form, verb: str) -> str:
    """Return the ID of one of a form's changes. Each of its buttons takes effect once."""
    return hash128(f"{verb} {forms.request_id(form)}".encode()).hex()


def _check_applied(state: LimitInfo | QueueInfo, **wanted: float | None) -> None:
    """Raise `ValueError` if the engine has dropped a change, because it knew the request ID."""
    if any(value not in (None, getattr(state, name)) for name, value in wanted.items()):
        raise ValueError("this form was sent before, so it has changed nothing; open it again")


def _period_in(form: Form) -> float | str | None:
    """Return the field `per`, or None if it is empty. A whole number means seconds."""
    per = form.get("per", "").strip()
    return float(per) if per.isdecimal() else per or None


async def _limit(call: PageCall) -> LimitInfo:
    forms.require(call, Role.OPERATE)
    name = call.parameters.get("name", "")
    for limit in await call.target.call(ListLimitsRequest()):
        if limit.name == name:
            return limit
    raise UnknownLimit(f"there is no limit {name!r}")


# ---------------------------------------------------------------- queues

_BOUNDS = "concurrency", "concurrency_per_key", "rate", "burst", "max_waiting"


async def queue_form(call: PageCall) -> Page:
    """Return the form that changes, pauses or resumes a queue."""
    return forms.form_page("queue.html", forms.new_form(), queue=await _queue(call))


async def change_queue(call: PageCall, form: Form) -> Page | str:
    """Execute the form of a queue. Return the URL of the list, or the refused form."""
    queue, verb = await _queue(call), form.get("verb", "set")
    try:
        if verb not in get_args(QueueVerb):
            raise ValueError(
                f"there is no such action; the actions are: {', '.join(get_args(QueueVerb))}"
            )
        for request in _queue_changes(replace(call, parameters=form), queue, verb):
            queue = next(iter(await call.target.call(request)), queue)
            if request.verb == "set":
                bounds = {name: getattr(request.bounds, name) or None for name in _BOUNDS}
                _check_applied(queue, per_s=request.bounds.per_us / US_PER_S or None, **bounds)
            elif request.verb != "reset":
                _check_applied(queue, is_paused=request.verb == "pause")
    except Exception as error:
        return forms.form_page("queue.html", form, error, queue=queue)
    return link("queues", done="change")


def _queue_changes(fields: PageCall, queue: QueueInfo, verb: str) -> list[ChangeQueueRequest]:
    """Return the requests of a form, in an order that admits no run under the wrong bounds."""
    form, plain = fields.parameters, checked_rule(queue.name)
    changes = [] if verb == "set" else [(verb, plain)]
    if verb != "reset":
        bounds = {name: fields.number(name, LIMIT_SIZE_MAX) for name in _BOUNDS}
        rule = checked_rule(queue.name, per=_period_in(form), **bounds)
        if verb == "set" or rule != plain:
            changes.insert(1 if verb == "pause" else 0, ("set", rule))
    return [
        ChangeQueueRequest.checked(cast("QueueVerb", one), rule, _request_id(form, one))
        for one, rule in changes
    ]


async def _queue(call: PageCall) -> QueueInfo:
    forms.require(call, Role.OPERATE)
    name = call.parameters.get("name", "")
    for queue in await call.target.call(ListQueuesRequest()):
        if queue.name == name:
            return queue
    raise UnknownQueue(f"there is no queue {name!r}")
