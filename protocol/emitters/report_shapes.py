"""The fields that each report has had, so that programs written for fewer fields keep working."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from protocol.model import Record

SHAPES: dict[str, dict[str, int]] = {
    "BackfillResult": {"skipped": 3},
    "Branch": {"is_above": 6},
    "BuildChange": {"build": 2},
    "ChildInfo": {"close_policy": 3},
    "ControlEvent": {"detail": 6},
    "FailedAttempt": {"failure": 7},
    "FailureInfo": {"data": 11},
    "FrameInfo": {"origin": 5},
    "JournalEntry": {"failures": 14},
    "LaterRun": {"began_by": 3},
    "LimitInfo": {"control_events": 12},
    "PendingOperation": {"waits_for_pool": 12},
    "QueueInfo": {"control_events": 16},
    "RepeatedOperation": {"keeps_key": 4},
    "ResetResult": {"has_failed": 10},
    "RunInfo": {"has_next_start": 52, "builds": 54},
    "RunSummary": {"has_later_run": 15, "build": 16},
    "RunTree": {"is_cut": 2},
    "ScheduleInfo": {"control_events": 29},
    "ScheduleSummary": {"held": 13},
    "UnreadSignal": {"reason": 4},
}
"""Each shape of each report, as its last field and its number of fields. Never remove a shape."""


def field_counts(report: Record) -> list[int]:
    """Return the number of fields of each shape of a report, from its first to its present one.

    Raises:
        ValueError: The present shape is not listed, or does not begin with an earlier one.
    """
    present = {field.name: count for count, field in enumerate(report.fields, 1)}
    shapes = SHAPES.get(report.name, {})
    for last, count in shapes.items():
        if present.get(last) != count:
            raise ValueError(f"{report.name}.{last} must stay field {count}: only append fields")
    if (last := report.fields[-1].name) not in shapes:
        shape = f'"{last}": {len(present)}'
        raise ValueError(f"add {shape} to {report.name} in protocol/emitters/report_shapes.py")
    return sorted(shapes.values())
