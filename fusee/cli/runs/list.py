"""`fusee runs list` and `fusee runs count`."""

from collections.abc import Iterator
from typing import Any

import click
import msgspec

from fusee.api.requests import CountRunsRequest, ListRunsRequest
from fusee.base.errors import BadQuery
from fusee.base.limits import PAGE_RUNS_MAX
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import (
    TEXT,
    output_option,
)
from fusee.cli.output import (
    JSON,
    TABLE,
    TSV,
    print_json,
    print_note,
    print_table,
    print_tsv,
)
from fusee.cli.output import timestamp as shown_time
from fusee.cli.target.caller import Target, target_options
from fusee.engine.projection.summary import OpenState
from fusee.engine.reports.describe import RunListRow, RunStatus
from fusee.search.expressions import (
    Compare,
    Condition,
    IsNull,
    Not,
    Order,
    QueryField,
    Search,
    narrowed,
    text_of,
)
from fusee.search.parser import parse
from fusee.search.resolve import STATE

HEADER = (
    *("ID", "RUN", "WORKFLOW", "STATUS", "HELD", "STARTED", "CLOSED"),
    *("STATE", "STEP", "ATTEMPT", "ERROR"),
)
"""Scripts select columns by their place, so new ones are appended."""
ERROR_CHARS_MAX = 80
"""How much of an error the table shows."""
HELD = "held"
STATUSES = (*(str(status) for status in RunStatus), HELD)

query_option = click.option(
    "--query",
    metavar="QUERY",
    default="",
    help="Only runs that match, for example \"Customer = 'anna' AND started > now - 2h\". A date"
    " or time without an offset, such as '2026-06-02 14:00', is in UTC.",
)


class RunListPrinter:
    """Reads a list of runs page by page, from the engine or from the files."""

    def __init__(self, target: Target, query: str) -> None:
        self._target = target
        self._query = query
        self.cursor: str | None = None

    def rows(self, limit: int | None, cursor: str | None = None) -> Iterator[RunListRow]:
        """Yield at most `limit` runs. Afterwards `self.cursor` points to the next page."""
        self.cursor = cursor
        while limit is None or limit > 0:
            size = PAGE_RUNS_MAX if limit is None else min(limit, PAGE_RUNS_MAX)
            found = self._target.call(ListRunsRequest(self._query, size, self.cursor))
            self.cursor = found.cursor
            yield from found.rows
            if limit is not None:
                limit -= len(found.rows)
            if found.cursor is None:
                return


def run_exists(target: Target, workflow_id: str, ordinal: int | None = None) -> bool:
    """Return whether an ID has a run, or with `ordinal` whether it has that run."""
    tests = [Compare(QueryField("id"), "=", workflow_id)]
    if ordinal is not None:
        tests.append(Compare(QueryField("run"), "=", ordinal))
    return any(RunListPrinter(target, text_of(narrowed(Search(), tests))).rows(1))


def next_retained_run(target: Target, workflow_id: str, ordinal: int) -> int | None:
    """Return the number of the ID's first retained run after `ordinal`, or None."""
    tests = [Compare(QueryField("id"), "=", workflow_id), Compare(QueryField("run"), ">", ordinal)]
    query = text_of(narrowed(Search(order=Order(QueryField("started"))), tests))
    return next((row.ordinal for row in RunListPrinter(target, query).rows(1)), None)


@click.command("list")
@query_option
@click.option(
    "--status", type=click.Choice(STATUSES, case_sensitive=False), help="Only runs of this status."
)
@click.option(
    "--state",
    type=click.Choice([state.value for state in OpenState], case_sensitive=False),
    help="Only open runs in this state.",
)
@click.option("--workflow", type=TEXT, metavar="NAME[@VERSION]", help="Only runs of this workflow.")
@click.option("--limit", type=click.IntRange(min=1), metavar="N", help="Only the first N.")
@click.option(
    "--cursor", type=TEXT, metavar="CURSOR", help="Continue a list that --limit cut short."
)
@target_options
@output_option
def list_(
    query: str,
    status: str | None,
    state: str | None,
    workflow: str | None,
    limit: int | None,
    cursor: str | None,
    target: Target,
    output: str,
) -> None:
    """List runs, most recently started first.

    `--state held` and `--state retrying` select the open runs that may need attention.
    """
    listing = RunListPrinter(target, combined(query, status, state, workflow))
    rows = list(listing.rows(limit, cursor))
    if output == JSON:
        runs = [{**msgspec.to_builtins(row), "attributes": _attributes(row)} for row in rows]
        print_json({"source": target.source, "runs": runs, "cursor": listing.cursor})
    else:
        cells = [_cells(row, output, target.source == "owner") for row in rows]
        (print_tsv if output == TSV else print_table)(HEADER, cells)
    print_files_notes(target)
    if listing.cursor is not None:
        print_note(f"there are more runs; continue with --cursor {listing.cursor}")


@click.command("count")
@query_option
@target_options
@output_option
def count(query: str, target: Target, output: str) -> None:
    """Count runs. `--query "GROUP BY status"` prints one count per status."""
    group = parsed(query).group
    counted = target.call(CountRunsRequest(query))
    name = group.name if group else "runs"
    groups = sorted(counted.groups.items(), key=lambda item: (-item[1], item[0] or ""))
    if output == JSON:
        rows = [{name: word, "runs": how_many} for word, how_many in groups]
        print_json({"total": counted.total, **({"groups": rows} if group else {})})
    elif group is None:
        click.echo(str(counted.total))
    else:
        cells = [(word or "-", str(how_many)) for word, how_many in groups]
        if output == TSV:
            print_tsv((name.upper(), "RUNS"), cells)
        else:
            print_table((name.upper(), "RUNS"), cells, numbers=("RUNS",))
    print_files_notes(target)


# ---------------------------------------------------------------- queries


def parsed(query: str) -> Search:
    """Parse a query, or fail with a usage error."""
    try:
        return parse(query)
    except BadQuery as error:
        raise CommandFailed(ExitCode.USAGE, f"--query: {error}") from None


def combined(query: str, status: str | None, state: str | None, workflow: str | None) -> str:
    """Return `query` with the conditions of `--status`, `--state` and `--workflow` added."""
    search = parsed(query)
    tests: list[Condition] = []
    if status == HELD:
        tests.append(Not(IsNull(QueryField(HELD))))
    elif status is not None:
        tests.append(Compare(QueryField("status"), "=", status))
    if state is not None:
        tests.append(Compare(QueryField(STATE), "=", state))
    if workflow is not None:
        name, at, version = workflow.partition("@")
        tests.append(Compare(QueryField("workflow"), "=", name))
        if at:
            tests.append(Compare(QueryField("version"), "=", version))
    return text_of(narrowed(search, tests)) if tests else query


# ---------------------------------------------------------------- output


def _attributes(row: RunListRow) -> dict[str, Any]:
    return {name: attribute.shown for name, attribute in row.attributes.items()}


def _cells(row: RunListRow, output: str, is_live: bool) -> tuple[str, ...]:
    at = shown_time if output == TABLE else _iso
    unknown = "?" if not is_live and row.closed_at is None else "-"
    error = row.error or "-"
    if output == TABLE and len(error) > ERROR_CHARS_MAX:
        error = f"{error[: ERROR_CHARS_MAX - 3]}..."
    return (
        row.id,
        str(row.ordinal),
        f"{row.workflow}@{row.version}",
        str(row.status),
        row.held or unknown,
        at(row.started_at),
        at(row.closed_at) or "-",
        str(row.state or "-"),
        row.step or "-",
        str(row.attempt or "-"),
        error,
    )


def _iso(at: Any) -> str:
    return "" if at is None else at.isoformat()


def print_files_notes(target: Target) -> None:
    """If the last answer was read from the files, say so, and print any warnings about them."""
    if target.source != "files" or target.offline is None:
        return
    print_note(
        f"no process has {target.directory} open; read from its files, which do not show whether a"
        " run is held"
    )
    for report in target.offline.reports:
        print_note(report)
