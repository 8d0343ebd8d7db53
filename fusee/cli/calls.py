"""`fusee calls`: list the calls that a server has stored, and retry or discard them."""

import click

from fusee.api.requests import ChangeStoredCallRequest, ListStoredCallsRequest, Request
from fusee.base.limits import ORDINAL_MAX, PAGE_RUNS_MAX
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option, reason_option
from fusee.cli.output import JSON, TSV, print_json, print_note, print_table, print_tsv, timestamp
from fusee.cli.target.caller import Target, target_options
lazy from fusee.engine.stored_calls import StoredCallInfo

_HEADER = ("NUMBER", "TIME", "ID", "KIND", "NAME", "ERROR")
_numbers = click.argument("numbers", nargs=-1, required=True, type=click.IntRange(1, ORDINAL_MAX))
_refused = click.option(
    "--refused", is_flag=True, help="The calls that a worker has refused, not those that wait."
)


@click.group()
def calls() -> None:
    """List, retry and discard the starts and signals that a server has stored for its workers."""


@calls.command("list")
@_refused
@click.option("--limit", type=click.IntRange(1), default=50, show_default=True, help="How many.")
@target_options
@output_option
def list_(refused: bool, limit: int, target: Target, output: str) -> None:
    """List the calls that wait for a worker, newest first."""
    found: list[StoredCallInfo] = []
    while (wanted := min(limit - len(found), PAGE_RUNS_MAX)) > 0:
        before = found[-1].number if found else None
        found += (page := _call(target, ListStoredCallsRequest(refused, before, wanted)))
        if len(page) < wanted:
            break
    rows = [
        (str(one.number), timestamp(one.at), one.workflow_id, one.kind, one.name, one.error)
        for one in found
    ]
    if output == JSON:
        print_json({"calls": found})
    elif output == TSV:
        print_tsv(_HEADER, rows)
    elif rows:
        print_table(_HEADER, rows)
    else:
        print_note("no refused calls" if refused else "no calls wait")


@calls.command("retry")
@_numbers
@reason_option
@target_options
def retry(numbers: tuple[int, ...], target: Target) -> None:
    """Have the refused calls with these NUMBERS wait again, under their first request IDs."""
    for number in numbers:
        _change(target, ChangeStoredCallRequest(number, is_refused=True, retries=True))
        print_note(f"refused call {number} waits again")


@calls.command("discard")
@_numbers
@_refused
@reason_option
@target_options
def discard(numbers: tuple[int, ...], refused: bool, target: Target) -> None:
    """Delete the waiting calls with these NUMBERS. One that a worker has may still take effect."""
    for number in numbers:
        _change(target, ChangeStoredCallRequest(number, is_refused=refused))
        print_note(f"call {number} is discarded")


def _change(target: Target, request: ChangeStoredCallRequest) -> None:
    if not _call(target, request):
        kind, option = ("refused", " --refused") if request.is_refused else ("waiting", "")
        text = f"there is no {kind} call {request.number}; see `fusee calls list{option}`"
        raise CommandFailed(ExitCode.NOT_FOUND, text)


def _call[T](target: Target, request: Request[T]) -> T:
    no_engine = f"no process has {target.directory} open: start `fusee server` on it"
    advice = "check with `fusee calls list`" if request.changes else ""
    return target.call(request, no_engine=no_engine, advice=advice)
