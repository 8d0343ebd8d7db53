"""`fusee runs watch`: follow one run until it ends."""

import time
from functools import partial

import click

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import (
    Seconds,
    output_option,
    run_argument,
    run_option,
)
from fusee.cli.output import JSON, TSV, print_json, print_note, print_tsv, visible
from fusee.cli.runs.list import next_retained_run
from fusee.cli.runs.run_ref import resolve_and_ask
from fusee.cli.target.caller import Target, target_options
from fusee.engine.reports.describe import PendingOperation, RunInfo, RunStatus
from fusee.values.failure.report import plain_error

PENDING_SHOWN_MAX = 10
"""How many pending operations one line names. A parent may wait for thousands."""


@click.command("watch")
@run_argument
@run_option
@click.option(
    "--every",
    "period_s",
    type=Seconds(0.1),
    default=1.0,
    show_default=True,
    metavar="SECONDS",
    help="The polling interval.",
)
@target_options
@output_option
def watch(
    workflow_id: str,
    ordinal: int | None,
    period_s: float,
    target: Target,
    output: str,
) -> None:
    """Print a line whenever a run (ID or ID/N) makes progress, until it ends.

    If the run continues as new, the command follows the next run. Exits with 0 if the last run
    completed, and with 1 if it ended in any other way.

    It skips the deleted runs of a chain, and exits with 9 if the rest of the chain is deleted. It
    never follows a later run of the ID that was started separately.
    """

    describe = partial(_describe_or_successor, target)
    info = resolve_and_ask(target, workflow_id, ordinal, describe)
    said = None
    while True:
        line = state_of(info)
        if line != said:
            said = line
            if output == JSON:
                print_json(info, one_line=True)
            elif output == TSV:
                print_tsv(line, ())
            else:
                click.echo(visible("  ".join(line)).rstrip())
        if info.continued_as is not None:
            info = describe(info.id, info.continued_as)
            continue
        if info.closed_at is not None:
            if info.status != RunStatus.COMPLETED:
                raise click.exceptions.Exit(ExitCode.FAILED)
            return
        time.sleep(period_s)
        info = describe(info.id, info.ordinal)  # Do not follow an unrelated, later run of the ID.


def _describe_or_successor(target: Target, name: str, ordinal: int | None) -> RunInfo:
    """Describe a run or, if it was deleted, the first retained run that continues it (CN-4)."""
    try:
        return _ask(target, name, ordinal)
    except CommandFailed as gone:
        if ordinal is None or gone.exit_code != ExitCode.NOT_FOUND:
            raise
        behind = _describe_next_retained(target, name, ordinal)
        # The run numbers of a chain are consecutive.
        first = None if behind is None else behind.first_of_chain or behind.continues
        if behind is None or first is None or first > ordinal:
            raise
        print_note(f"{visible(name)}/{ordinal} is gone; run {behind.ordinal} continues it")
        return behind


def _describe_next_retained(target: Target, name: str, ordinal: int) -> RunInfo | None:
    """Describe the next retained run. Retention may delete a run just after it was listed."""
    while (kept := next_retained_run(target, name, ordinal)) is not None:
        try:
            return _ask(target, name, kept)
        except CommandFailed as gone:
            if gone.exit_code != ExitCode.NOT_FOUND:
                raise
            ordinal = kept
    return None


def _ask(target: Target, name: str, ordinal: int | None) -> RunInfo:
    no_engine = (
        f"no process has {target.directory} open, so no run makes progress: start your application,"
        " or look at the run with `fusee runs show`"
    )
    return target.show(name, ordinal, no_engine=no_engine).info


def state_of(info: RunInfo) -> tuple[str, ...]:
    """Return the run's name, status and what it waits for, as the cells of one line."""
    what = [_pending_text(op) for op in info.pending[:PENDING_SHOWN_MAX]]
    if len(info.pending) > PENDING_SHOWN_MAX:
        what.append(f"and {len(info.pending) - PENDING_SHOWN_MAX:,} more")
    waits = f"waits for {', '.join(what)}" if what else ""
    held = f"held ({info.held})" if info.held else ""
    return (
        f"{info.id}/{info.ordinal}",
        str(info.status),
        held or plain_error(info.error or "") or waits,
    )


def _pending_text(op: PendingOperation) -> str:
    attempt = f", attempt {op.attempt}" if op.attempt > 1 else ""
    return f"{op.kind} '{op.name}' (position {op.position}{attempt})"
