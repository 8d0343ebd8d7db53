"""Show the runs of a bulk call afterwards.

The call's own query usually no longer finds them: a retried run has a later run, and a paused one
has another state. These queries name the runs instead.
"""

from collections import defaultdict
from collections.abc import Sequence

from fusee.api.requests import ListRunsRequest
from fusee.web.ui.formats import link, quoted
lazy from fusee.client.bulk import RunRef
lazy from fusee.engine.reports.describe import RunListRow
lazy from fusee.web.bulk_jobs import BulkJob
lazy from fusee.web.target import WebTarget

KEPT_RUNS = 10_000
"""How many runs a call remembers after its end."""
LINKED_RUNS_MAX = 200
LINK_CHARS_MAX = 3_000
"""A longer link to the list might not pass a proxy once the list has added its own parameters."""
_ORDINALS_MAX = 20
"""Each ordinal takes two of a query's 100 conditions."""
_RUNS_PER_QUERY = 13
"""So many of the longest IDs fit into one query."""


def runs_of(job: BulkJob) -> list[RunRef]:
    """Return the runs that a call remembers, without those that it lists as refused."""
    refused = {(one.id, one.ordinal) for one in job.result.failures}
    return [run for run in job.selection.runs[:KEPT_RUNS] if (run.id, run.ordinal) not in refused]


def list_link(runs: Sequence[RunRef], *, are_newest: bool) -> str | None:
    """Return the link to the list of these runs, or None if they are too many for a link."""
    if len(runs) > LINKED_RUNS_MAX or len({run.ordinal for run in runs}) > _ORDINALS_MAX:
        return None
    url = link("", query=_query_of(runs, are_newest=are_newest))
    return url if len(url) <= LINK_CHARS_MAX else None


async def rows_of(
    target: WebTarget, runs: Sequence[RunRef], *, are_newest: bool
) -> list[RunListRow]:
    """Return the rows of these runs. A run that was deleted has none."""
    rows: list[RunListRow] = []
    for first in range(0, len(runs), _RUNS_PER_QUERY):
        query = _query_of(runs[first : first + _RUNS_PER_QUERY], are_newest=are_newest)
        rows += (await target.call(ListRunsRequest(query, _RUNS_PER_QUERY))).rows
    return rows


def _query_of(runs: Sequence[RunRef], *, are_newest: bool) -> str:
    """Return the query for these very runs, or for the newest run of each of their IDs."""
    ids: defaultdict[str, list[str]] = defaultdict(list)
    for run in runs:
        which = "run.has_later_run = false" if are_newest else f"run = {run.ordinal}"
        ids[which].append(quoted(run.id))
    return " OR ".join(f"id IN ({', '.join(some)}) AND {which}" for which, some in ids.items())
