"""The routes of schedules."""

import uuid
from datetime import datetime
from typing import Annotated, Any

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from fusee.api.requests import FROM_SDK
from fusee.base.checksum import hash128
from fusee.base.errors import OutcomeUnknown
from fusee.base.limits import SCHEDULE_TIMES_MAX
from fusee.base.names import check_name
from fusee.client.schedules import NO_OPTIONS, RunWaits, ScheduleClient, with_options
from fusee.sdk.schedules.calendar import At, Calendar, Cron, Every, Fold, Gap, rules_of
from fusee.sdk.schedules.messages import BackfillResult, ScheduleInfo, ScheduleListRow
from fusee.sdk.schedules.state import Overlap
from fusee.web.api.route import ApiCall, ApiRoute
from fusee.web.api.schemas import (
    Duration,
    EmptyResponse,
    Input,
    NoParameters,
    QueueFields,
    Reason,
    ReasonBody,
)
from fusee.web.api.search_values import Search, Time, changes_of
from fusee.web.identity import Role
from fusee.web.values import payload_of


class CalendarBody(Input, frozen=True):
    """One of: `cron` with `tz`, `gap` and `fold`; `every` with `offset`; or `at`."""

    cron: str | None = None
    tz: str | None = None
    gap: Gap | None = None
    fold: Fold | None = None
    every: Duration | None = None
    offset: Duration | None = None
    at: list[Time] | None = None

    def calendar(self) -> Calendar:
        """Return the calendar. Raises `ValueError`."""
        given = {name for name in self.__struct_fields__ if getattr(self, name) is not None}
        if self.cron is not None and given <= {"cron", "tz", "gap", "fold"}:
            return Cron(self.cron, self.tz, gap=self.gap, fold=self.fold)
        if self.every is not None and given <= {"every", "offset"}:
            return Every(self.every, self.offset or 0)
        if self.at is not None and given == {"at"}:
            return At(self.at)
        raise ValueError(
            'a calendar is {"cron": "0 2 * * *"} with tz, gap and fold, {"every": "15m"} with'
            ' offset, or {"at": [times]}; give several calendars as a list'
        )


class ScheduleBody(QueueFields, frozen=True, kw_only=True):
    """The whole definition of a schedule. An option that is left out has its default."""

    when: CalendarBody | list[CalendarBody]
    workflow: str
    input: Annotated[dict[str, Any], Meta(description="Its arguments, by name.")] | None = None
    overlap: Overlap | None = None
    catchup: Duration | None = None
    jitter: Duration | None = None
    pause_on_failure: bool = False
    skip: CalendarBody | list[CalendarBody] | None = None
    starts: Time | None = None
    ends: Time | None = None
    paused: Annotated[bool, Meta(description="Whether a new schedule begins paused.")] = False
    version: str | None = None
    timeout: Duration | None = None
    search: Search | None = None
    reason: Reason = ""
    headers: Annotated[dict[str, str], Meta(description="The headers of each run.")] | None = None


class TriggerBody(ReasonBody, frozen=True):
    """The overlap policy of an extra run. The default is that of the schedule."""

    overlap: Overlap | None = None


class BackfillBody(ReasonBody, frozen=True, kw_only=True):
    """A past period. Both ends are inclusive."""

    start: Time
    end: Time
    overlap: Overlap = "buffer_all"
    repeat: Annotated[bool, Meta(description="Also run the times that have had a run.")] = False


class ReasonParameters(Input, frozen=True):
    """Why a schedule is deleted."""

    reason: Reason = ""


class CountOfTimes(Input, frozen=True):
    """How many times to return."""

    count: Annotated[int, Meta(ge=1, le=SCHEDULE_TIMES_MAX)] = 10


class SchedulesResponse(msgspec.Struct, frozen=True):
    """All schedules, sorted by name."""

    schedules: list[ScheduleListRow]


class TimesResponse(msgspec.Struct, frozen=True):
    """The next times of a schedule, without jitter."""

    times: list[datetime]


class PutResponse(msgspec.Struct, frozen=True):
    """The definition is durable."""

    created: Annotated[bool, Meta(description="False if it has replaced an earlier one.")]


class ChangeResponse(msgspec.Struct, frozen=True):
    """The schedule is in the requested state."""

    changed: Annotated[bool, Meta(description="False if it was in that state before.")]


class TriggerResponse(msgspec.Struct, frozen=True):
    """The ID of the extra run, or null if the overlap policy has skipped it."""

    id: str | None


async def list_schedules(call: ApiCall[NoParameters, None]) -> SchedulesResponse:
    """List the schedules."""
    return SchedulesResponse(await _client(call).rows())


async def describe_schedule(call: ApiCall[NoParameters, None]) -> ScheduleInfo:
    """Return the definition and the state of a schedule."""
    return await _client(call).describe(call.name)


async def get_next_times(call: ApiCall[CountOfTimes, None]) -> TimesResponse:
    """Return the next times of a schedule."""
    return TimesResponse(await _client(call).next(call.name, call.parameters.count))


async def put_schedule(call: ApiCall[NoParameters, ScheduleBody]) -> PutResponse:
    """Create a schedule, or replace its definition. It keeps its history and its open runs."""
    body = call.body
    put = with_options(
        NO_OPTIONS,
        overlap=body.overlap,
        catchup=body.catchup,
        jitter=body.jitter,
        pause_on_failure=body.pause_on_failure,
        skip=_calendars(body.skip or []),
        starts=body.starts,
        ends=body.ends,
        paused=body.paused,
        version=body.version,
        timeout=body.timeout,
        search=changes_of(body.search),
        queue=body.queue,
        queue_key=body.queue_key,
        priority=body.priority,
        queue_timeout=body.queue_timeout,
        headers=body.headers,
    )
    definition = replace(
        put.definition,
        timing=replace(put.definition.timing, rules=rules_of(_calendars(body.when))),
        workflow=check_name(body.workflow, what="workflow's name"),
        input=payload_of(call.sent["input"]) if body.input else b"",
    )
    put = replace(put, definition=definition, is_plain_json=True)
    return PutResponse(await _client(call).put(call.name, put))


async def pause_schedule(call: ApiCall[NoParameters, ReasonBody]) -> ChangeResponse:
    """Stop starting runs. The reason becomes the schedule's note."""
    return ChangeResponse(await _client(call, "pause").pause(call.name, call.body.reason))


async def resume_schedule(call: ApiCall[NoParameters, ReasonBody]) -> ChangeResponse:
    """Let a paused schedule start runs again."""
    return ChangeResponse(await _client(call, "resume").resume(call.name))


async def trigger_schedule(call: ApiCall[NoParameters, TriggerBody]) -> TriggerResponse:
    """Start an extra run now, even if the schedule is paused."""
    client, overlap = _client(call, "trigger"), call.body.overlap
    try:
        return TriggerResponse(
            await client.trigger(call.name, overlap, awaits_worker=FROM_SDK.get())
        )
    except RunWaits as waits:
        raise OutcomeUnknown(str(waits), call.key) from None


async def backfill_schedule(call: ApiCall[NoParameters, BackfillBody]) -> BackfillResult:
    """Start a run for each time of a past period that has not had one, or with `repeat` for all."""
    body, client = call.body, _client(call, "backfill")
    return await client.backfill(call.name, body.start, body.end, body.overlap, repeat=body.repeat)


async def delete_schedule(call: ApiCall[ReasonParameters, None]) -> EmptyResponse:
    """Delete a schedule with its history. Its open runs go on."""
    await _client(call).delete(call.name)
    return EmptyResponse()


def _client(call: ApiCall[Any, Any], verb: str = "") -> ScheduleClient:
    """Return a client. With a `verb`, its one update gets its ID from the idempotency key."""
    keyed = hash128(f"{verb} {call.key}".encode()).hex()
    return ScheduleClient(call.target, lambda: keyed if verb else uuid.uuid4().hex)


def _calendars(given: CalendarBody | list[CalendarBody]) -> list[Calendar]:
    return [one.calendar() for one in (given if isinstance(given, list) else [given])]


def _action(verb: str, handler: Any, response: Any, body: Any = ReasonBody) -> ApiRoute:
    path = f"{_SCHEDULE}/{verb}"
    return ApiRoute("POST", path, Role.OPERATE, handler, response, body=body, takes_key=True)


_SCHEDULE = "/schedules/{name}"
ROUTES = (
    ApiRoute("GET", "/schedules", Role.READ, list_schedules, SchedulesResponse),
    ApiRoute("GET", _SCHEDULE, Role.READ, describe_schedule, ScheduleInfo),
    ApiRoute("GET", _SCHEDULE + "/next", Role.READ, get_next_times, TimesResponse, CountOfTimes),
    ApiRoute("PUT", _SCHEDULE, Role.OPERATE, put_schedule, PutResponse, body=ScheduleBody),
    ApiRoute("DELETE", _SCHEDULE, Role.OPERATE, delete_schedule, EmptyResponse, ReasonParameters),
    _action("pause", pause_schedule, ChangeResponse),
    _action("resume", resume_schedule, ChangeResponse),
    _action("trigger", trigger_schedule, TriggerResponse, TriggerBody),
    _action("backfill", backfill_schedule, BackfillResult, BackfillBody),
)
