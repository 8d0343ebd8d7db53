"""Lay out the operations of one page on a common time axis. Does no I/O."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

lazy from fusee.engine.reports.describe import PendingOperation
lazy from fusee.engine.reports.page_types import JournalPage, PageOperation

WIDTH_MIN = 0.5
"""The width of the shortest bar, in percent, so that an operation that took no time is visible."""
TICKS = 4
_STATES = {"failure": "failed", "timed_out": "timed out"}
_WAITS = ("sleep", "wait for signal", "completion")


class Segment(NamedTuple):
    """A part of a bar, in percent of the axis. `kind` is its CSS class."""

    kind: str
    start: float
    width: float


@dataclass(frozen=True)
class TimelineRow:
    """One operation. `took` is None if the code abandoned it, which the journal does not date."""

    operation: PageOperation
    pending: PendingOperation | None
    state: str
    took: timedelta | None
    segments: list[Segment]


@dataclass(frozen=True)
class Timeline:
    """The rows of a page. `ticks` are evenly spaced times, counted from the page's first call."""

    rows: list[TimelineRow]
    ticks: list[timedelta]


def timeline_of(page: JournalPage) -> Timeline:
    """Return one row for each operation of a page."""
    if not page.operations:
        return Timeline([], [])
    pending = {one.position: one for one in page.info.pending}
    ends = [_end_of(one, page.at, one.entry.position in pending) for one in page.operations]
    start = min(one.entry.at for one in page.operations)
    latest = max(end or one.entry.at for one, end in zip(page.operations, ends, strict=True))
    span = max(latest - start, timedelta(microseconds=TICKS))
    rows: list[TimelineRow] = []
    for operation, end in zip(page.operations, ends, strict=True):
        entry, waiting = operation.entry, pending.get(operation.entry.position)
        state = _state_of(operation, is_pending=waiting is not None)
        segments = [
            _segment(kind, (since - start) / span, (until - start) / span)
            for kind, since, until in _periods(operation, state, end or entry.at)
        ]
        took = None if end is None else end - entry.at
        rows.append(TimelineRow(operation, waiting, state, took, segments))
    return Timeline(rows, [span * tick / TICKS for tick in range(TICKS + 1)])


def _end_of(operation: PageOperation, now: datetime, is_pending: bool) -> datetime | None:
    entry = operation.entry
    if entry.took_us is not None:
        return entry.at + timedelta(microseconds=entry.took_us)
    return max(now, entry.at) if is_pending else None


def _state_of(operation: PageOperation, *, is_pending: bool) -> str:
    if operation.entry.status != "scheduled":
        return _STATES.get(operation.entry.status, "completed")
    if not is_pending:
        return "abandoned"
    return "retrying" if operation.failures else "pending"


def _periods(
    operation: PageOperation, state: str, end: datetime
) -> list[tuple[str, datetime, datetime]]:
    """Return the failed attempts, the delays between them, and the last attempt or the wait."""
    periods: list[tuple[str, datetime, datetime]] = []
    since = operation.entry.at
    for failure in operation.failures:
        failed_at, retry_at = min(failure.at, end), min(failure.retry_at or end, end)
        periods += [("delay", failed_at, retry_at), ("bad", since, failed_at)]
        since = retry_at
    if state == "retrying" and since == end:
        return periods  # The next attempt has not begun.
    is_wait = operation.entry.kind in _WAITS
    kinds = {"failed": "bad", "timed out": "warn", "abandoned": "plain"}
    ended = "wait" if is_wait else "good"
    kind = ended if state == "completed" else kinds.get(state, "wait open" if is_wait else "busy")
    return [*periods, (kind, since, end)]


def _segment(kind: str, start: float, end: float) -> Segment:
    width = max(WIDTH_MIN, (end - start) * 100)
    return Segment(kind, round(max(0, min(start * 100, 100 - width)), 2), round(width, 2))
