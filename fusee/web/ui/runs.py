"""The list of runs, and the page of one run."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from fusee.api.requests import (
    EVERY_POSITION,
    JournalPageRequest,
    ListRunsRequest,
    StatusCountsRequest,
)
from fusee.base.errors import BadQuery, UpgradeRequired
from fusee.base.limits import COUNTED_RUNS
from fusee.engine.reports.describe import RunStatus
from fusee.search.parser import parse
from fusee.web.ui.actions import ACTIONS, actions_for
from fusee.web.ui.formats import equals
from fusee.web.ui.page import Page
from fusee.web.ui.timeline import timeline_of

if TYPE_CHECKING:
    from fusee.engine.reports.describe import RunInfo
    from fusee.engine.reports.page_types import StatusCounts
    from fusee.web.ui.page import PageCall

LISTED_RUNS = 50
LISTED_OPERATIONS = 50
_WORD = re.compile(r"[^\s=<>!'\"()]+")
_MISMATCH = re.compile(
    r"the journal recorded (?P<recorded>.*?) here but the code (?P<called>.*)\n"
    r"  run .*, position (?P<position>\d+)(?:, at (?P<source>.*))?\n"
)
_HINT = re.compile(r"^  hint: (.*)", re.MULTILINE)


class Mismatch(NamedTuple):
    """What a held run's journal has at a position, and what its code did instead."""

    position: int
    recorded: str
    called: str
    source: str
    hint: str


async def list_page(call: PageCall) -> Page:
    """Return one page of the runs that match the search and the selected status."""
    given = call.parameters
    typed, status, held = given.get("q", "").strip(), given.get("status", ""), given.get("held", "")
    is_exact = "exact" in given
    values = {"q": typed, "status": status, "held": held, "cursor": given.get("cursor")}
    query = _query_of(typed)
    selected = equals("held", held) if held else equals("status", status) if status else ""
    try:
        listed = ListRunsRequest(_narrowed(query, selected), LISTED_RUNS, values["cursor"] or None)
        page = await call.target.call(listed)
        counts = await _counts(call, query, is_exact=is_exact)
    except BadQuery as error:
        return Page("runs.html", {**values, "problem": str(error)}, 400)
    found = {"page": page, "counts": counts, "is_exact": is_exact, "problem": None}
    return Page("runs.html", {**values, **found, "statuses": RunStatus, "now": datetime.now(UTC)})


def _query_of(typed: str) -> str:
    """A single word is no valid query, so it searches for the IDs that begin with it."""
    return f"id STARTS WITH '{typed}'" if _WORD.fullmatch(typed) else typed


def _narrowed(query: str, condition: str) -> str:
    """Add a condition to a query, in front of its `ORDER BY`. Raises `BadQuery`."""
    search = parse(query)
    if not condition or search.group is not None:
        return query
    if search.where is None:
        return f"{condition} {query}"
    end = len(query)
    if search.order is not None:
        *_, last = re.finditer(r"\bORDER\s+BY\b", query, re.IGNORECASE)
        end = last.start()
    return f"({query[:end]}) AND {condition} {query[end:]}"


async def _counts(call: PageCall, query: str, *, is_exact: bool) -> StatusCounts | None:
    try:
        return await call.target.call(
            StatusCountsRequest(query, None if is_exact else COUNTED_RUNS)
        )
    except UpgradeRequired:
        return None  # The list is useful without counts, until the upgrade is finalized.


async def run_page(call: PageCall) -> Page:
    """Return a run with one page of its journal, or with one operation and its longer values."""
    single = call.number("operation", EVERY_POSITION)
    first = single or call.number("from", EVERY_POSITION) or 0
    limit = 1 if single else LISTED_OPERATIONS
    page = await call.target.call(JournalPageRequest(*call.run(), first, limit))
    info = page.info
    done = ACTIONS.get(call.parameters.get("done", ""))
    values = {
        "page": page,
        "info": info,
        "timeline": timeline_of(page),
        "limit": limit,
        "last": min(page.first + limit - 1, info.journal_operations),
        "mismatch": mismatch_of(info),
        "actions": actions_for(info) if call.allows_actions else [],
        "done": done and done.done,
    }
    return Page("run.html", values)


def mismatch_of(info: RunInfo) -> Mismatch | None:
    """Return the two sides of a mismatch, from the text that `journal.texts` gives its hold."""
    text = info.held_text or ""
    found = _MISMATCH.match(text) if info.held == "nondeterminism" else None
    if found is None:
        return None
    hint = _HINT.search(text)
    called = found["called"].removeprefix("called ")
    source = found["source"] or ""
    return Mismatch(
        int(found["position"]), found["recorded"], called, source, hint[1] if hint else ""
    )
