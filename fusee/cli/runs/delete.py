"""`fusee runs delete`: delete finished runs, by ID or by query."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

import click

from fusee.api.requests import DeleteRequest
from fusee.cli.options import RUN_ID, output_option, reason_option, run_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv, visible
from fusee.cli.runs.bulk import BulkOptions, bulk_options, each, for_each
from fusee.cli.runs.run_ref import resolve_and_ask
from fusee.cli.target.caller import Target, target_options

if TYPE_CHECKING:
    from fusee.engine.command_types import Deleted

_ADVICE = (
    "the run may or may not have been deleted. Repeat the command with ID/N; it reports a run that"
    " is already deleted"
)


@click.command("delete")
@click.argument("names", metavar="[ID]...", type=RUN_ID, nargs=-1)
@bulk_options("ended")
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
        _delete_all(target, BulkOptions(query, pause_s, is_agreed), output)
        return
    gone: list[tuple[str, str, bool]] = []

    def act(text: str) -> None:
        name, deleted = resolve_and_ask(target, text, ordinal, functools.partial(_delete, target))
        gone.append((name, str(deleted.ordinal), deleted.was_there))

    try:
        if len(names) == 1:
            act(names[0])
        else:
            each(names, act)
    finally:
        if gone:
            _print(gone, output)


def _delete(target: Target, name: str, ordinal: int | None) -> tuple[str, Deleted]:
    return name, target.call(DeleteRequest(name, ordinal), advice=_ADVICE)


def _delete_all(target: Target, bulk: BulkOptions, output: str) -> None:
    send = functools.partial(target.call, advice=_ADVICE)
    result = for_each(target, bulk, "delete them permanently", DeleteRequest("", None), send)
    done = result.done + result.unchanged
    if output == JSON:
        print_json({"deleted": done})
    elif output == TSV:
        print_tsv(("DELETED",), [(str(done),)])
    else:
        click.echo(f"deleted {done} runs")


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
