"""Check that a list shows only durable state, and all that was durable before the request."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.reports.describe import RunStatus
from sim.checkers.run_states import misreported

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from fusee.engine.reports.describe import RunListRow
    from sim.checkers.facts import Facts
    from sim.checkers.history import StateAtCall


def mislisted(
    facts: Facts, past: StateAtCall, workflow_id: str, rows: Collection[RunListRow]
) -> Iterator[str]:
    """Yield a message for each error in a list of all runs of one ID."""
    for row in rows:
        run = f"{row.id}/{row.ordinal}"
        said = facts.attributes.get(run)
        if said is None:
            yield f"{run} is listed, and its start is not durable"
            continue
        yield from misreported(facts, past.batch_count, row)
        if row.has_later_run and facts.newest[workflow_id] == row.ordinal:
            yield f"{run} is listed with a later run, and has none"
        if not row.has_later_run and any(other.ordinal > row.ordinal for other in rows):
            yield f"{run} is listed without a later run, and has one"
        builds = facts.builds[run]
        if row.build not in (builds if row.status is RunStatus.RUNNING else builds[-1:]):
            yield f"{run} is listed with the build {row.build}, and has had {builds}"
        is_newest = row.ordinal == past.newest
        # A run that started after the request may be shown in any of its states.
        since = past.changes if is_newest else len(said) if row.ordinal < past.newest else 1
        shown = dict(row.attributes)
        if (parent := facts.started[run].parent) is not None:
            listed = shown.pop("parent", None)
            if listed is None or listed.value != parent.workflow_id:
                yield f"{run} is listed with the parent {listed}, and has {parent.workflow_id}"
        if shown not in said[since - 1 :]:
            yield f"{run} is listed with {row.attributes}; since the request it had {said}"
        is_over = row.ordinal < past.newest or (is_newest and past.closed)
        if is_over and row.status is RunStatus.RUNNING:
            yield f"{run} is listed as running, but had ended before the request"
    if past.newest and past.newest not in {row.ordinal for row in rows}:
        yield f"{workflow_id}/{past.newest} existed before the request, but is not listed"
