"""The children of a run, as its page shows them. A child counts once, as its newest run."""

from collections.abc import Sequence
from itertools import batched
from typing import NamedTuple

from fusee.api.requests import ListRunsRequest, StatusCountsRequest
from fusee.base.limits import PAGE_RUNS_MAX
from fusee.engine.reports.describe import RunListRow, RunStatus
from fusee.web.ui.formats import equals
lazy from fusee.engine.reports.page_types import JournalPage, StatusCounts
lazy from fusee.web.target import WebTarget

LISTED_CHILDREN = 50
_CHILDREN_PER_QUERY = 13
"""So many of the longest IDs fit into one query."""
_FAILED = RunStatus.FAILED, RunStatus.TIMED_OUT


class Children(NamedTuple):
    """Some children by ID, and the counts of all. A deleted child has no row."""

    rows: dict[str, RunListRow | None]
    """Those of the table, and those that the page of the journal calls."""
    listed: list[str]
    """The IDs in the table, those of failed children first."""
    policies: dict[str, str | None]
    total: int
    counts: StatusCounts
    query: str
    """It selects the runs that `counts` has counted."""


async def children_of(target: WebTarget, page: JournalPage) -> Children | None:
    """Look up the failed children, and those on a page of the journal or else the first ones."""
    info = page.info
    if not info.child_count:
        return None
    known = {child.id: child.ordinal for child in info.children}
    knows_all = len(info.children) == info.child_count
    query = f"{equals('parent', info.id)} AND run.has_later_run = false"
    counts = await target.call(StatusCountsRequest(query))
    total = info.child_count - (len(info.children) - len(known))
    called = {one.target: one.target_ordinal for one in page.operations if one.target_ordinal}
    shown = called if total > LISTED_CHILDREN and called else known
    rows = await _rows_of(target, info.id, [*shown.items()][:LISTED_CHILDREN])
    if len(rows) < total:
        failures = f"{query} AND status IN ('failed', 'timed_out')"
        failed = (await target.call(ListRunsRequest(failures, LISTED_CHILDREN))).rows
        rows |= {row.id: row for row in failed if row.id in known or not knows_all}
    listed = sorted(rows, key=lambda name: getattr(rows[name], "status", None) not in _FAILED)
    policies = {child.id: child.close_policy for child in info.children}
    return Children(rows, listed[:LISTED_CHILDREN], policies, total, counts, query)


async def _rows_of(
    target: WebTarget, parent: str, children: Sequence[tuple[str, int]]
) -> dict[str, RunListRow | None]:
    """Return the newest run of each child. A later run that another has started is no child."""
    rows: dict[str, RunListRow | None] = dict.fromkeys(name for name, _ in children)
    for some in batched(children, _CHILDREN_PER_QUERY, strict=False):
        tests = " OR ".join(f"{equals('id', name)} AND run >= {ordinal}" for name, ordinal in some)
        query = f"({tests}) AND status != 'continued' ORDER BY started ASC"
        for row in (await target.call(ListRunsRequest(query, PAGE_RUNS_MAX))).rows:
            its_parent = row.attributes.get("parent")
            if rows[row.id] is None or (its_parent is not None and its_parent.value == parent):
                rows[row.id] = row
    return rows
