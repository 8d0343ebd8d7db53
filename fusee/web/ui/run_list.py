"""The list of runs, with its search field and its counts."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from fusee.api.requests import ListRunsRequest, StatusCountsRequest
from fusee.base.errors import BadQuery, UpgradeRequired
from fusee.base.limits import COUNTED_RUNS, ID_BYTES_MAX
from fusee.engine.projection.summary import OpenState
from fusee.engine.reports.describe import RunStatus
from fusee.search.parser import parse
from fusee.web.ui.formats import equals, quoted
from fusee.web.ui.page import Page
from fusee.web.ui.run_filter import PERIODS, RunFilter, narrowed

if TYPE_CHECKING:
    from fusee.engine.reports.describe import RunListRow
    from fusee.engine.reports.list_types import RunPage
    from fusee.engine.reports.page_types import StatusCounts
    from fusee.web.ui.page import PageCall

LISTED_RUNS = 50
STATES = tuple(reversed(OpenState))
"""The states of open runs, with those that need attention last."""
_QUERY_SYNTAX = re.compile(
    r"[=<>≠≤≥]|\s(IN|IS|BETWEEN|STARTS|CONTAINS|BY)\b|\s['\"‘“„]", re.IGNORECASE
)
"""A text with any of this was meant as a query, unless an ID begins with it."""
_RUN_NAME = re.compile(rf"(.{{1,{ID_BYTES_MAX}}})/([1-9][0-9]{{0,9}})")


class Meaning(NamedTuple):
    """What the text of the search field stands for."""

    query: str
    whole_id: str | None = None
    """The text, if a run has exactly that ID."""


async def list_page(call: PageCall) -> Page:
    """Return one page of the runs that match the search form."""
    wanted = RunFilter.of(call.parameters)
    cursor, is_exact = call.parameters.get("cursor") or None, "exact" in call.parameters
    values = {
        "filter": wanted,
        "cursor": cursor,
        "periods": PERIODS,
        "statuses": RunStatus,
        "states": STATES,
    }
    try:
        meaning = await _meaning_of(call, wanted.q) if wanted.q else Meaning(wanted.query)
        scope, selection = wanted.scope(), wanted.selection()
        query = narrowed(meaning.query, scope + selection)
        page = await call.target.call(ListRunsRequest(query, LISTED_RUNS, cursor))
        rows = page.rows
        if meaning.whole_id is not None:
            whole = narrowed(equals("id", meaning.whole_id), scope + selection)
            rows = _with_first(await _newest(call, whole), page, is_first_page=cursor is None)
        counts = await _counts(call, narrowed(meaning.query, scope), is_exact=is_exact)
    except BadQuery as error:
        workflows = [wanted.workflow] if wanted.workflow else []
        return Page("runs.html", {**values, "workflows": workflows, "problem": str(error)}, 400)
    names = {wanted.workflow, *(counts.workflows if counts else ()), *(r.workflow for r in rows)}
    found = {
        "problem": None,
        "query": query,
        "rows": rows,
        "next_cursor": page.cursor,
        "counts": counts,
        "is_exact": is_exact,
        "states": STATES if counts and counts.states is not None else (),
        "workflows": sorted(names - {""}),
        "is_also_query": meaning.whole_id is not None and _is_query(wanted.q),
        "now": datetime.now(UTC),
    }
    return Page("runs.html", {**values, **found})


async def _meaning_of(call: PageCall, typed: str) -> Meaning:
    """Take a text for an ID, else for a query, else for the beginning of an ID.

    The last choice is a run as logs and errors name it, such as `order-7/1`.
    An ID may begin or end with spaces, so they are dropped only if no ID has them.
    """
    texts = [one for one in dict.fromkeys((typed, typed.strip())) if len(one) <= ID_BYTES_MAX]
    for text in texts:
        if await _newest(call, equals("id", text)):
            return Meaning(_begins_with(text), text)
    if not _is_query(typed):
        for text in texts:
            if await _newest(call, _begins_with(text)):
                return Meaning(_begins_with(text))
        if named := _RUN_NAME.fullmatch(typed.strip()):
            query = f"{equals('id', named[1])} AND run = {named[2]}"
            if await _newest(call, query):
                return Meaning(query)
        if not _QUERY_SYNTAX.search(typed):
            return Meaning(_begins_with(typed.strip()))
    return Meaning(typed)


def _begins_with(text: str) -> str:
    return f"id STARTS WITH {quoted(text)}"


def _is_query(text: str) -> bool:
    try:
        parse(text)
    except BadQuery:
        return False
    return True


async def _newest(call: PageCall, query: str) -> list[RunListRow]:
    """Return the newest run of a query, if there is one."""
    return (await call.target.call(ListRunsRequest(query, 1))).rows


def _with_first(first: list[RunListRow], page: RunPage, *, is_first_page: bool) -> list[RunListRow]:
    """Move runs to the top of the list. Thousands of newer IDs may begin with `order-1`."""
    moved = {(row.id, row.ordinal) for row in first}
    others = [row for row in page.rows if (row.id, row.ordinal) not in moved]
    return first + others if is_first_page else others


async def _counts(call: PageCall, query: str, *, is_exact: bool) -> StatusCounts | None:
    try:
        return await call.target.call(
            StatusCountsRequest(query, None if is_exact else COUNTED_RUNS)
        )
    except UpgradeRequired:
        return None  # The list is useful without counts, until the upgrade is finalized.
