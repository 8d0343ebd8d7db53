"""Add `void_after` to the restart markers of a primary on 0.3.0, which sends none.

Without that bound, a marker would also void the items before a continue-as-new (IT-9).
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.api.requests import ShowRequest
from fusee.base.errors import RunNotFound
from fusee.base.format_levels import FormatLevel
from fusee.record.items import offset_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from fusee.api.requests import Caller, ReadItemsRequest
    from fusee.engine.reports.page_types import ItemEntry, ItemPage


async def read_with_bounds(caller: Caller, request: ReadItemsRequest) -> ItemPage:
    """Return the page of a request, with a bound in each marker."""
    page = await caller.call(request)
    if not any(map(_lacks_bound, page.entries)) or caller.format_level >= FormatLevel.VOID_ITEMS:
        return page
    oldest = page.ordinal - 1
    with suppress(RunNotFound):
        for show in _sources(request.workflow_id, page):
            if (await caller.call(show))[0].reset_position is None:
                break
            oldest -= 1
    return _with_bounds(page, oldest)


def add_bounds(
    is_reset: Callable[[ShowRequest], bool], workflow_id: str, page: ItemPage
) -> ItemPage:
    """Like `read_with_bounds`, for a blocking caller that has the page."""
    oldest = page.ordinal - 1
    with suppress(RunNotFound):
        for show in _sources(workflow_id, page):
            if not is_reset(show):
                break
            oldest -= 1
    return _with_bounds(page, oldest)


def _sources(workflow_id: str, page: ItemPage) -> Iterator[ShowRequest]:
    """Yield a request for each earlier run, newest first, if a reset's marker lacks its bound."""
    if any(_lacks_bound(one) and _is_of_reset(one) for one in page.entries):
        for ordinal in range(page.ordinal - 1, 1, -1):
            yield ShowRequest(workflow_id, ordinal, hides_data=True)


def _with_bounds(page: ItemPage, oldest: int) -> ItemPage:
    """A step's marker covers its own run. That of a reset reaches back to the run `oldest`."""
    entries = [
        replace(one, void_after=offset_of(oldest if _is_of_reset(one) else one.ordinal, 0))
        if _lacks_bound(one)
        else one
        for one in page.entries
    ]
    return replace(page, entries=entries)


def _lacks_bound(entry: ItemEntry) -> bool:
    return entry.value is None and not entry.void_after


def _is_of_reset(marker: ItemEntry) -> bool:
    return marker.offset <= offset_of(marker.ordinal, 0)
