"""Find the schedules that cannot start a run, and the code that schedules need (AD-12, AD-22)."""

from collections.abc import AsyncIterator, Awaitable, Callable

import msgspec

from fusee.base.limits import PAGE_RUNS_MAX
from fusee.engine.reports.list_types import ListRequest, RunPage
from fusee.record.schedules import SCHEDULE_WORKFLOW, SUMMARY
lazy from fusee.record.attributes import Attributes

type Find = Callable[[ListRequest], Awaitable[RunPage | None]]
"""Returns one page of a list, or None if the engine does not answer."""

_QUERY = f"workflow = '{SCHEDULE_WORKFLOW}' AND status = 'running' ORDER BY started ASC"


class _Summary(msgspec.Struct, frozen=True):
    """A part of a schedule's row, which needs neither a key nor a replay (SC-6)."""

    name: str
    workflow: str
    is_paused: bool
    next_at: str | None
    waiting: int
    failed_starts: int
    version: str | None = None
    """The version that it starts, or None for the newest. Earlier releases do not store it."""


_decode = msgspec.json.Decoder(_Summary).decode


async def failing_schedules(find: Find) -> tuple[str, ...]:
    """Return the active schedules whose last attempt to start a waiting run has failed."""
    failing = {one.name async for one in _active(find) if one.failed_starts and one.waiting}
    return tuple(sorted(failing))


async def scheduled_code(find: Find) -> set[tuple[str, str | None]]:
    """Return the workflows that schedules will start, each with its version or None for any."""
    return {
        (one.workflow, one.version) async for one in _active(find) if one.next_at or one.waiting
    }


def code_to_start(attributes: Attributes) -> tuple[str, str, str | None] | None:
    """Return the name, workflow and version of a schedule that will start runs, and can do so."""
    if (stored := attributes.get(SUMMARY)) is None:
        return None
    row = _decode(str(stored.value))
    is_failing = row.failed_starts and row.waiting
    if row.is_paused or is_failing or not (row.next_at or row.waiting):
        return None
    return row.name, row.workflow, row.version


async def _active(find: Find) -> AsyncIterator[_Summary]:
    """Yield the schedules that are not paused."""
    cursor: str | None = None
    while (page := await find(ListRequest(_QUERY, PAGE_RUNS_MAX, cursor))) is not None:
        for run in page.rows:
            stored = run.attributes.get(SUMMARY)
            if stored is not None and not (row := _decode(str(stored.value))).is_paused:
                yield row
        if (cursor := page.cursor) is None:
            break
