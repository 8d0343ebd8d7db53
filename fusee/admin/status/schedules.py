"""Find the schedules that cannot start their run, for the status and for its metric (AD-12)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.limits import PAGE_RUNS_MAX
from fusee.engine.reports.list_types import ListRequest
from fusee.record.schedules import SCHEDULE_WORKFLOW, SUMMARY

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.engine.reports.list_types import RunPage

    Find = Callable[[ListRequest], Awaitable[RunPage | None]]
    """Returns one page of a list, or None if the engine does not answer."""

_QUERY = f"workflow = '{SCHEDULE_WORKFLOW}' AND status = 'running' ORDER BY started ASC"


class _Summary(msgspec.Struct, frozen=True):
    """A part of a schedule's row, which needs neither a key nor a replay (SC-6)."""

    name: str
    is_paused: bool
    waiting: int
    failed_starts: int


_decode = msgspec.json.Decoder(_Summary).decode


async def failing_schedules(find: Find) -> tuple[str, ...]:
    """Return the active schedules whose last attempt to start a waiting run has failed."""
    names: set[str] = set()
    cursor: str | None = None
    while (page := await find(ListRequest(_QUERY, PAGE_RUNS_MAX, cursor))) is not None:
        for run in page.rows:
            if (stored := run.attributes.get(SUMMARY)) is not None:
                row = _decode(str(stored.value))
                if row.failed_starts and row.waiting and not row.is_paused:
                    names.add(row.name)
        if (cursor := page.cursor) is None:
            break
    return tuple(sorted(names))
