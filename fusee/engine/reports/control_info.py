"""Describe the control state of a run: its memo, its status text and the requests to it."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any

import msgspec

from fusee.base.durations import instant
from fusee.record.kinds import Action, AnyRecord, Controlled, Reset, Resumed, SignalReceived
lazy from fusee.journal.history import History
lazy from fusee.values.codec.exact import plain_payload

EVENTS_MAX = 20
"""How many of the newest control events a description lists."""
_EVENT_KINDS = frozenset((Controlled, Reset, Resumed, SignalReceived))
_SCHEDULE_MEMO_KEYS = frozenset(("schedule", "scheduled_at", "last_result"))


class ControlEvent(msgspec.Struct, frozen=True):
    """A change of a run from outside its code, or a change of a schedule, a limit or a queue.

    Attributes:
        action: "cancel", "terminate", "pause", "resume", "reset", "retry", "signal" for an
            operator's signal, or "time_out" at the run's deadline. A reset or a retry that starts
            a new run is an event of that run. A schedule has "put", "pause", "resume", "trigger",
            "backfill" and "delete"; a limit "set" and "reset"; a queue also "pause" and "resume".
        at: When it was recorded.
        reason: The reason that the caller gave, or "".
        by: Who asked for it; see `acting_as`. It is "" if the engine or another run did, or if the
            group could not record names yet.
        name: The name of a signal, or "".
        detail: The bounds that a "set" has given, such as "size=5, per=1m"; "inputs accepted"
            for a retry with `accept_inputs`; "start=new" or "start=repeat" for one with `start`;
            "CODE accepted" for one that lets the run go on past a diagnostic; a backfill's
            period and count; a trigger's run; or "".
    """

    action: str
    at: datetime
    reason: str = ""
    by: str = ""
    name: str = ""
    detail: str = ""


def event_of(record: AnyRecord) -> ControlEvent | None:
    """Return the event that a record stands for, if it is a request from outside."""
    name = detail = ""
    if isinstance(record, Controlled):
        action = Action(record.action).name.lower()
    elif isinstance(record, Reset):
        action = "retry" if record.is_retry else "reset"
    elif isinstance(record, Resumed) and record.request_id:
        action, detail = "retry", "inputs accepted" if record.accepts_inputs else ""
        detail = f"start={record.start}" if record.start else detail
        detail = f"{record.accepted_code} accepted" if record.accepted_code else detail
    elif isinstance(record, SignalReceived) and record.by:
        action, name = "signal", record.name
    else:
        return None
    return ControlEvent(action, instant(record.at_us), record.reason, record.by, name, detail)


def control_fields(history: History, turns: Iterable[Sequence[AnyRecord]]) -> dict[str, Any]:
    """Return the fields of `RunInfo` that describe the control state, by name."""
    records = (one for turn in turns for one in turn if type(one) in _EVENT_KINDS)
    # A reset copies earlier requests behind its own record.
    events = sorted(filter(None, map(event_of, records)), key=lambda event: event.at)
    fields: dict[str, Any] = {"control_events": events[-EVENTS_MAX:]}
    if history.status_text:
        fields["status_text"] = history.status_text.decode(errors="replace")
    if history.closed is not None and history.closed.reason:
        fields["close_reason"] = history.closed.reason
    state = history.control
    if state is None:
        return fields
    options = state.options
    if state.queued is not None:
        fields |= {"queue": state.queued.options.name, "priority": state.queued.options.priority}
    return fields | {
        "cancel_requested": state.cancel is not None,
        "paused": state.is_paused and history.closed is None,
        "has_next_start": state.next_start is not None,
        "memo": _decode_memo(options.memo),
        "delayed_until": instant(options.start_us) if options.start_us else None,
        "deadline": instant(options.deadline_us) if options.deadline_us else None,
    }


def _decode_memo(memo: bytes) -> dict[str, Any]:
    """Return a memo, or an empty one if its bytes are not a JSON object."""
    try:
        fields = msgspec.json.decode(memo, type=dict[str, Any])
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return {}
    if fields.keys() >= _SCHEDULE_MEMO_KEYS:
        # A schedule stores the last result as base64. Its JSON text is what a reader wants.
        with suppress(msgspec.ValidationError, UnicodeDecodeError):
            payload = msgspec.convert(fields["last_result"], bytes)
            fields["last_result"] = plain_payload(payload).decode() or "null"
    return fields
