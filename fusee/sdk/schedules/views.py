"""Describe the state of a schedule for clients. No decision of the workflow depends on this."""

from datetime import datetime, timedelta

from msgspec.structs import asdict

from fusee.base.durations import instant
from fusee.record.schedules import START_FAILED, STARTED
from fusee.sdk.schedules.calendar import US_PER_S, text_of
from fusee.sdk.schedules.messages import ScheduleInfo, ScheduleListRow
from fusee.sdk.schedules.planner import upcoming
from fusee.values.codec.exact import plain_payload
lazy from fusee.sdk.schedules.state import Definition, State

_WHEN_CHARS_MAX = 200
_UPCOMING_TIMES = 10


def _moment(at_s: int | None) -> datetime | None:
    return None if at_s is None else instant(at_s * US_PER_S)


def row_of(name: str, definition: Definition, state: State) -> ScheduleListRow:
    """Return the row of a schedule in a list."""
    when = "; ".join(map(text_of, definition.timing.rules))
    return ScheduleListRow(
        name,
        definition.workflow,
        when if len(when) <= _WHEN_CHARS_MAX else f"{when[:_WHEN_CHARS_MAX]}...",
        definition.overlap,
        state.is_paused,
        _moment(state.next_s),
        len(state.open),
        len(state.waiting),
        state.counts.get(STARTED, 0),
        {key: n for key, n in sorted(state.counts.items()) if key not in (STARTED, START_FAILED)},
        state.failed_starts,
        state.last_status,
    )


def next_times(definition: Definition, state: State, now_us: int, count: int) -> list[datetime]:
    """Return the next times. For a paused schedule, those that it would have if it were resumed."""
    after_s = now_us // US_PER_S
    carried = [] if state.carried_s is None else [state.carried_s]
    if state.next_s is not None:  # That time may be waiting for its jitter.
        after_s = state.cursor_s if carried else min(after_s, state.next_s - 1)
    times_s = carried + upcoming(definition.timing, after_s, count - len(carried))
    return [instant(at_s * US_PER_S) for at_s in times_s]


def info_of(name: str, definition: Definition, state: State, now_us: int) -> ScheduleInfo:
    """Return the description of a schedule."""
    timing = definition.timing
    row = asdict(row_of(name, definition, state))
    row["when"] = "; ".join(map(text_of, timing.rules))
    return ScheduleInfo(
        **row,
        version=definition.version,
        input=plain_payload(definition.input).decode(errors="replace") or "{}",
        skip="; ".join(map(text_of, timing.skip)),
        starts=_moment(timing.starts_s),
        ends=_moment(timing.ends_s),
        jitter=timedelta(microseconds=timing.jitter_us),
        catchup=timedelta(microseconds=timing.catchup_us),
        timeout=timedelta(microseconds=definition.timeout_us) or None,
        pause_on_failure=definition.pause_on_failure,
        note=state.note,
        upcoming=next_times(definition, state, now_us, _UPCOMING_TIMES),
        running_ids=list(state.open),
        recent_ids=state.recent,
        start_error=state.start_error,
        last_failure=(state.backfills if state.is_backfill_last else state).last_failure,
    )
