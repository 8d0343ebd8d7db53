"""`fusee runs delete`: delete finished runs, by ID or by query."""

import functools

import click

from fusee.api.requests import DeleteRequest
from fusee.cli.options import RUN_ID, output_option, reason_option, run_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv, visible
from fusee.cli.runs.bulk import BulkOptions, bulk_options, each
from fusee.cli.runs.run_ref import resolve_and_ask
from fusee.cli.target.caller import Target, target_options
lazy from fusee.cli.runs.delete_query import delete_matching
lazy from fusee.engine.command_types import Deleted

_ADVICE = (
    "the run may or may not have been deleted. Repeat the command with ID/N; it reports a run that"
    " is already deleted"
)


@click.command("delete")
@click.argument("names", metavar="[ID]...", type=RUN_ID, nargs=-1)
@bulk_options("ended")
@click.option(
    "--descendants",
    is_flag=True,
    help="With --query: also delete the children of the runs, their children, and so on. A run"
    " stays while one of its descendants is open.",
)
@click.option(
    "--dry-run", is_flag=True, help="With --query: only count the runs, and say which would remain."
)
@run_option
@reason_option
@target_options
@output_option
@click.pass_context
def delete(
    ctx: click.Context,
    names: tuple[str, ...],
    query: str | None,
    pause_s: float,
    is_agreed: bool,
    descendants: bool,
    dry_run: bool,
    ordinal: int | None,
    target: Target,
    output: str,
) -> None:
    """Permanently delete finished runs (ID or ID/N) and all their data.

    Returns once the deletion is durable. An ID without a number means its newest run.
    """
    if bool(names) is (query is not None):
        ctx.fail("expected IDs, or --query")
    if ordinal is not None and len(names) != 1:
        ctx.fail("--run names a run of one ID; write ID/N for several, and run = 2 with --query")
    if query is not None:
        options = BulkOptions(query, pause_s, is_agreed)
        delete_matching(
            target, options, _ADVICE, output, with_descendants=descendants, is_dry_run=dry_run
        )
        return
    if descendants or dry_run:
        option = "--descendants" if descendants else "--dry-run"
        ctx.fail(f"{option} needs --query; for one ID write --query \"id = 'ID'\"")
    gone: list[tuple[str, str, bool]] = []

    def act(text: str) -> None:
        name, deleted = resolve_and_ask(target, text, ordinal, functools.partial(_delete, target))
        gone.append((name, str(deleted.ordinal), deleted.was_there))

    try:
        if len(names) == 1:
            act(names[0])
        else:
            with target.keeping_connection():
                each(names, act)
    finally:
        if gone:
            _print(gone, output)


def _delete(target: Target, name: str, ordinal: int | None) -> tuple[str, Deleted]:
    return name, target.call(DeleteRequest(name, ordinal), advice=_ADVICE)


def _print(gone: list[tuple[str, str, bool]], output: str) -> None:
    if output == JSON:
        runs = [{"id": name, "run": int(n), "was_there": was} for name, n, was in gone]
        print_json({"deleted": runs})
    elif output == TSV:
        print_tsv(
            ("ID", "RUN", "DELETED"), [(i, n, "now" if was else "before") for i, n, was in gone]
        )
    else:
        for name, number, was_there in gone:
            run = f"{visible(name)}/{number}"
            click.echo(f"deleted {run}" if was_there else f"{run} was already deleted")
