"""`fusee runs delete --query`: delete the runs that have ended, and say which runs remain.

A query that names an attribute which no run has exits with 2, because the name could be misspelled.
That holds even if an earlier call deleted the last run with that attribute. After a failover, the
command may report "already deleted" for a run that it has deleted itself.
"""

from collections.abc import Iterable, Iterator

import click

from fusee.api.requests import CountRunsRequest, DeleteRequest, ListRunsRequest
from fusee.base.limits import PAGE_RUNS_MAX
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.output import JSON, TSV, print_json, print_note, print_tsv, visible
from fusee.cli.runs.bulk import BulkCommand, BulkOptions
from fusee.cli.runs.descendants import Family, rows_with
from fusee.client.bulk import RunRef, Selection
from fusee.record.attributes import PARENT
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.search.expressions import Compare, QueryField, narrowed, text_of
from fusee.search.parser import parse
lazy from fusee.cli.target.caller import Target
lazy from fusee.engine.reports.describe import RunListRow

LISTED_MAX = 1_000
"""How many remaining runs of each kind the JSON output names."""
NOTED_MAX = 10
"""How many of them a note names."""
OPEN, CHILDREN, OPEN_DESCENDANTS = "open", "children", "open_descendants"
ANCESTORS, SAME_ID = "ancestors", "same_id"
_NOTES = {
    OPEN: "{} open runs match and remain; end them, and repeat the command",
    CHILDREN: "{} children of these IDs remain; --descendants deletes children with their parents",
    OPEN_DESCENDANTS: "{} open descendants remain; end them, and repeat the command",
    ANCESTORS: "{} ended runs remain, so that the query still leads to their descendants",
    SAME_ID: "{} other runs of these IDs remain, because they do not match the query",
}


class _Remaining:
    """The runs that a deletion leaves, by kind."""

    def __init__(self) -> None:
        self.counts = dict.fromkeys(_NOTES, 0)
        self._listed: dict[str, list[RunRef]] = {kind: [] for kind in _NOTES}

    def note(self, kind: str, runs: Iterable[RunRef], unlisted: int = 0) -> None:
        """Record and print the runs of one kind."""
        count, listed = unlisted, list[RunRef]()
        for run in runs:
            count += 1
            if len(listed) < LISTED_MAX:
                listed.append(run)
        self.counts[kind], self._listed[kind] = count, listed
        if count:
            names = ", ".join(visible(str(run)) for run in listed[:NOTED_MAX])
            more = f" and {count - NOTED_MAX} more" if count > NOTED_MAX else ""
            print_note(f"{_NOTES[kind].format(count)}: {names}{more}")

    def as_json(self) -> dict[str, object]:
        return {
            kind: {
                "count": self.counts[kind],
                "runs": [{"id": r.id, "run": r.ordinal} for r in listed],
            }
            for kind, listed in self._listed.items()
        }


def delete_matching(
    target: Target,
    options: BulkOptions,
    advice: str,
    output: str,
    *,
    with_descendants: bool,
    is_dry_run: bool,
) -> None:
    """Delete the ended runs of a query. The notes come first, so that the user can still stop."""
    hint = "; to continue, repeat the command" if with_descendants else ""
    command = BulkCommand(target, options, DeleteRequest("", None), advice, resume_hint=hint)
    remaining = _Remaining()
    with target.keeping_connection():
        # In this order, a run that ends between the two lists is on both, rather than on neither.
        opened, unlisted = _open_matches(command, options.query)
        selection = command.select()
        selected = set(selection.runs)
        remaining.note(OPEN, (run for run in opened if run not in selected), unlisted)
        family = Family(target, selection.runs) if with_descendants else None
        if family is None:
            total = len(selected)
            remaining.note(CHILDREN, _others(_children(target, selection), selected))
        else:
            total = _plan(target, family, selection, opened, remaining)
        if not is_dry_run:
            command.confirm("delete them permanently", total)
            if family is None:
                command.act_on(selection)
            else:
                _delete_family(command, family, selection, remaining)
    command.check_none_refused()
    _print(total if is_dry_run else command.done, remaining, output, is_dry_run=is_dry_run)
    if remaining.counts[ANCESTORS] and not is_dry_run:
        text = f"{remaining.counts[ANCESTORS]} runs were kept for descendants that remain"
        raise CommandFailed(ExitCode.FAILED, f"{text}; end those, and repeat the command")


def _open_matches(command: BulkCommand, query: str) -> tuple[list[RunRef], int]:
    """Return the first open runs that match, and how many more there are."""
    opened = text_of(narrowed(parse(query), [Compare(QueryField("status"), "=", "running")]))
    page = command.read(ListRunsRequest(opened, PAGE_RUNS_MAX))
    total = len(page.rows) if page.cursor is None else command.read(CountRunsRequest(opened)).total
    runs = [RunRef(row.id, row.ordinal) for row in page.rows if row.workflow != SCHEDULE_WORKFLOW]
    return runs, max(0, total - len(page.rows))


def _children(target: Target, selection: Selection) -> Iterator[RunListRow]:
    return rows_with(target, PARENT, (run.id for run in selection.runs))


def _others(rows: Iterable[RunListRow], known: set[RunRef]) -> Iterator[RunRef]:
    return (run for row in rows if (run := RunRef(row.id, row.ordinal)) not in known)


def _plan(
    target: Target,
    family: Family,
    selection: Selection,
    opened: list[RunRef],
    remaining: _Remaining,
) -> int:
    """Note the runs of a family that must remain, and return how many can be deleted."""
    deletable = {run for runs in family.generations(is_deleting=False) for run in runs}
    remaining.note(OPEN_DESCENDANTS, family.open)
    remaining.note(ANCESTORS, sorted(family.runs.difference(deletable, family.open)))
    of_same_ids = rows_with(target, "id", (run.id for run in selection.runs))
    remaining.note(SAME_ID, _others(of_same_ids, family.runs.union(opened)))
    return len(deletable)


def _delete_family(
    command: BulkCommand, family: Family, selection: Selection, remaining: _Remaining
) -> None:
    kept = family.runs.difference(family.open)
    for runs in family.generations(is_deleting=True):
        command.act_on(selection._replace(runs=runs))
        kept.difference_update(runs)
    if len(kept) != remaining.counts[ANCESTORS]:
        remaining.note(ANCESTORS, sorted(kept))


def _print(count: int, remaining: _Remaining, output: str, *, is_dry_run: bool) -> None:
    key = "would_delete" if is_dry_run else "deleted"
    if output == JSON:
        print_json({key: count, "remaining": remaining.as_json()})
    elif output == TSV:
        print_tsv((key.upper(),), [(str(count),)])
    else:
        click.echo(f"{key.replace('_', ' ')} {count} runs")
