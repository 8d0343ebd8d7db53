"""Describe the control state of a run: its memo, its status text and the requests to it."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any

import msgspec

from fusee.base.durations import instant
from fusee.record.kinds import Action, Controlled

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from fusee.journal.history import History
    from fusee.record.kinds import AnyRecord

EVENTS_MAX = 20
"""How many of the newest control events a description lists."""


class ControlEvent(msgspec.Struct, frozen=True):
    """A change of a run's state from outside its code.

    Attributes:
        action: "cancel", "terminate", "pause", "resume", or "time_out" at the run's deadline.
        at: When it was recorded.
        reason: The reason that the caller gave, or "".
    """

    action: str
    at: datetime
    reason: str = ""


def control_fields(history: History, turns: Iterable[Sequence[AnyRecord]]) -> dict[str, Any]:
    """Return the fields of `RunInfo` that describe the control state, by name."""
    fields: dict[str, Any] = {}
    if history.status_text:
        fields["status_text"] = history.status_text.decode(errors="replace")
    if history.closed is not None and history.closed.reason:
        fields["close_reason"] = history.closed.reason
    state = history.control
    if state is None:
        return fields
    options = state.options
    records = [record for turn in turns for record in turn if isinstance(record, Controlled)]
    return fields | {
        "cancel_requested": state.cancel is not None,
        "paused": state.is_paused and history.closed is None,
        "memo": _decode_memo(options.memo),
        "delayed_until": instant(options.start_us) if options.start_us else None,
        "deadline": instant(options.deadline_us) if options.deadline_us else None,
        "control_events": [
            ControlEvent(Action(record.action).name.lower(), instant(record.at_us), record.reason)
            for record in records[-EVENTS_MAX:]
        ],
    }


def _decode_memo(memo: bytes) -> dict[str, Any]:
    """Return a memo, or an empty one if its bytes are not a JSON object."""
    try:
        return msgspec.json.decode(memo, type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return {}
