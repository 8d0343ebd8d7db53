"""`fusee runs reset` and `fusee runs retry`: by ID, or for all runs of a query."""

import os
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from typing import Literal, get_args

import click
import msgspec
from msgspec.structs import replace

from fusee.api.requests import (
    EVERY_POSITION,
    ForkRequest,
    NewestRequest,
    ResetRequest,
    RetryRequest,
)
from fusee.base.checksum import hash128
from fusee.base.diagnostics.policy import check_code
from fusee.cli.options import NAME, RUN_ID, SIGNAL_ID, output_option, reason_option, run_option
from fusee.cli.output import JSON, TSV, print_json, print_note, print_tsv, visible
from fusee.cli.runs.bulk import BulkCommand, BulkOptions, Settle, bulk_options
from fusee.cli.runs.run_ref import resolve_and_ask
from fusee.cli.target.caller import Target, target_options
from fusee.engine.reports.list_types import NO_CODE
from fusee.engine.reset_types import Reapply, ResetResult

Done = list[tuple[str, ResetResult]]

_ADVICE = "the request may or may not be durable. Check with `fusee runs show` before you repeat it"


def _position(ctx: click.Context, param: click.Parameter, value: str) -> int | str:
    if not (value.isascii() and value.removeprefix("-").isdigit()):
        return NAME.convert(value, param, ctx)
    if len(value) > len(str(EVERY_POSITION)) or not 1 <= int(value) <= EVERY_POSITION:
        raise click.BadParameter("positions count from 1; see `fusee runs show --journal`")
    return int(value)


@click.command("reset")
@click.argument("name", metavar="[ID]", type=RUN_ID, required=False)
@click.option(
    "--to",
    metavar="POSITION",
    required=True,
    callback=_position,
    help="The first operation to run again: its position, or its name if that is unique.",
)
@click.option(
    "--new-id",
    type=RUN_ID,
    metavar="ID",
    help="Start the new run under this unused ID, and leave the original run as it is.",
)
@click.option(
    "--reapply",
    type=click.Choice(get_args(Reapply)),
    default="all",
    show_default=True,
    help="Which later messages the new run receives again: signals and updates, signals, or none.",
)
@click.option(
    "--version", type=NAME, metavar="VERSION", help="Another workflow version for the new run."
)
@click.option(
    "--repeat-effects", is_flag=True, help="Confirm that operations with effects may run again."
)
@click.option("--dry-run", is_flag=True, help="Only show what would run again.")
@bulk_options("open or ended")
@run_option
@reason_option
@target_options
@output_option
@click.pass_context
def reset(
    ctx: click.Context,
    name: str | None,
    to: int | str,
    new_id: str | None,
    reapply: Reapply,
    version: str | None,
    repeat_effects: bool,
    dry_run: bool,
    query: str | None,
    pause_s: float,
    is_agreed: bool,
    ordinal: int | None,
    target: Target,
    output: str,
) -> None:
    """Start the next run of an ID from an earlier position of its newest run.

    The results before the position are kept. Operations from there on get new idempotency keys, so
    the command lists those with effects and asks for confirmation. An open run is terminated,
    unless the new run has a --new-id.
    """
    _check_selection(ctx, name, query, ordinal)
    if query is not None and new_id is not None:
        ctx.fail("--new-id names one new run; give the ID of its source instead of --query")
    confirmed_to = EVERY_POSITION if repeat_effects else 0
    done: Done = []

    template = ResetRequest("", 1, os.urandom(16), to, reapply, version, confirmed_to, dry_run)

    def send(request: ResetRequest | ForkRequest) -> None:
        if not (repeat_effects or dry_run) and sys.stdin.isatty():
            request = _confirmed(target, request)
        done.append((request.workflow_id, target.call(request, advice=_ADVICE)))

    try:
        if query is None:
            workflow_id, number = _named_run(target, name, ordinal)
            request = replace(template, workflow_id=workflow_id, ordinal=number)
            send(request if new_id is None else request.into(new_id))
        else:
            options = BulkOptions(query, pause_s, is_agreed or dry_run)
            BulkCommand(target, options, template, _ADVICE, _adding_to(done)).run("reset them")
    except BaseException:
        if done:
            _print_resets(done, output, is_dry_run=dry_run)
        raise
    _print_resets(done, output, is_dry_run=dry_run)


def _checked_code(
    _context: click.Context, _option: click.Parameter, code: str | None
) -> str | None:
    try:
        return None if code is None else check_code(code)
    except ValueError as error:  # Older releases of click drop the message of a `type` function.
        raise click.BadParameter(str(error)) from None


@click.command("retry")
@click.argument("name", metavar="[ID]", type=RUN_ID, required=False)
@bulk_options("failed or held")
@click.option(
    "--id",
    "request_id",
    type=SIGNAL_ID,
    metavar="REQUEST_ID",
    help="Repeating the command with the same ID retries no run twice. [default: a new ID]",
)
@click.option(
    "--accept",
    "accepted_code",
    callback=_checked_code,
    metavar="CODE",
    help="Let a run that is held for this diagnostic go on. It then only warns of that code.",
)
@click.option(
    "--accept-inputs",
    is_flag=True,
    help="Let a run that is held as moved-input go on, although it may repeat an earlier call.",
)
@click.option(
    "--start",
    type=click.Choice(["repeat", "new"]),
    help="For a run that is held after a restore: its start repeats a lost one, or is new work.",
)
@run_option
@reason_option
@target_options
@output_option
@click.pass_context
def retry(
    ctx: click.Context,
    name: str | None,
    query: str | None,
    pause_s: float,
    is_agreed: bool,
    request_id: str | None,
    accepted_code: str | None,
    accept_inputs: bool,
    start: Literal["repeat", "new"] | None,
    ordinal: int | None,
    target: Target,
    output: str,
) -> None:
    """Continue a failed, timed-out or held run, after you have fixed the cause.

    Finished steps are not repeated. A step whose failure ended the run runs again, with the same
    idempotency key and the same input. A failed run continues as the next run of its ID.
    --query selects timed-out runs only if it names the status 'timed_out'. With --accept, it
    selects only the runs that are held for that code.
    """
    _check_selection(ctx, name, query, ordinal)
    done: Done = []

    unique = request_id or os.urandom(16).hex()
    template = RetryRequest(
        "",
        1,
        hash128(unique.encode()),
        1,
        accepts_inputs=accept_inputs,
        start=start or "",
        accepted_code=accepted_code or "",
    )

    try:
        if query is None:
            workflow_id, number = _named_run(target, name, ordinal)
            request = replace(template, workflow_id=workflow_id, ordinal=number, member=number)
            done.append((workflow_id, target.call(request, advice=_ADVICE)))
        else:
            hint = (
                f"; to resume without retrying a run twice, repeat the command with --id {unique}"
            )
            options = BulkOptions(query, pause_s, is_agreed)
            BulkCommand(target, options, template, _ADVICE, _adding_to(done), hint).run(
                "retry them"
            )
    except BaseException:
        if done:
            _print_retries(done, output, is_bulk=True)
        raise
    _print_retries(done, output, is_bulk=query is not None)


def _adding_to(done: Done) -> Settle:
    def settle(
        request: ResetRequest | RetryRequest, outcome: Callable[[], ResetResult]
    ) -> ResetResult:
        done.append((request.workflow_id, outcome()))
        return done[-1][1]

    return settle


def _check_selection(
    ctx: click.Context, name: str | None, query: str | None, ordinal: int | None
) -> None:
    if (name is None) is (query is None):
        ctx.fail("expected an ID, or --query")
    if query is not None and ordinal is not None:
        ctx.fail("--run names a run of one ID; with --query write run = 2")


def _named_run(target: Target, name: str | None, ordinal: int | None) -> tuple[str, int]:
    """Return the ID and the ordinal of the run that the user has named."""
    assert name is not None

    def with_ordinal(workflow_id: str, number: int | None) -> tuple[str, int]:
        return workflow_id, number or target.call(NewestRequest(workflow_id))

    return resolve_and_ask(target, name, ordinal, with_ordinal)


def _confirmed(target: Target, request: ResetRequest | ForkRequest) -> ResetRequest | ForkRequest:
    """Ask the user about the effects that a reset repeats; the answer covers no later ones."""
    plan = target.call(replace(request, is_dry_run=True))
    if not plan.repeated:
        return request
    for line in _repeated_lines(plan):
        click.echo(line, err=True)
    if isinstance(request, ForkRequest):
        run = visible(f"{request.source_id}/{request.source_ordinal} as {request.workflow_id}")
    else:
        run = f"{visible(request.workflow_id)}/{request.ordinal}"
    with redirect_stdout(sys.stderr):  # Older versions of click write a space to stdout.
        click.confirm(f"reset {run} to position {plan.position}?", abort=True, err=True)
    return replace(request, to=plan.position, confirmed_to=plan.last_position)


# ---------------------------------------------------------------- output


def _repeated_lines(result: ResetResult) -> list[str]:
    lines = [f"  {visible(str(operation))}" for operation in result.repeated]
    if more := result.repeated_count - len(result.repeated):
        lines.append(f"  and {more} more")
    return lines


def _print_data(done: Done, output: str) -> bool:
    """Print the results as JSON or TSV, and return False for another format."""
    if output == JSON:
        runs = [{"id": name, **msgspec.to_builtins(result)} for name, result in done]
        print_json({"runs": runs})
    elif output == TSV:
        rows = [
            (name, str(r.ordinal), str(r.position), str(r.repeated_count), r.held or "")
            for name, r in done
        ]
        print_tsv(("ID", "RUN", "POSITION", "REPEATED", "HELD"), rows)
    return output in (JSON, TSV)


def _print_resets(done: Done, output: str, *, is_dry_run: bool) -> None:
    if _print_data(done, output):
        return
    if not done:
        click.echo("reset 0 runs")
    for name, result in done:
        run, position = f"{visible(name)}/{result.ordinal}", result.position
        click.echo(
            f"{run} {'would start' if is_dry_run else 'started'} from position {position}; new keys"
            f" from {position} on; {result.signals} signals and {result.updates} updates reapplied"
        )
        for line in _repeated_lines(result):
            click.echo(line)
        _note_state(run, result)


def _print_retries(done: Done, output: str, *, is_bulk: bool) -> None:
    if _print_data(done, output):
        return
    if is_bulk:
        held = sum(result.held is not None for _, result in done)
        failed = sum(result.has_failed for _, result in done)
        click.echo(
            f"retried {len(done)} runs: {len(done) - held - failed} moved on, {held} held again,"
            f" {failed} failed again"
        )
        return
    ((name, result),) = done
    run = f"{visible(name)}/{result.ordinal}"
    if not result.has_changed:
        click.echo(f"{run} is neither failed nor held")
    elif result.position:
        click.echo(f"{run} continues run {result.ordinal - 1} with its keys (durable)")
    else:
        click.echo(f"{run} was loaded again")
    for line in _repeated_lines(result):
        click.echo(line)
    _note_state(run, result)


def _note_state(run: str, result: ResetResult) -> None:
    if result.held == NO_CODE:
        print_note(f"{run} continues when an engine with its workflow and version is open")
    elif result.held is not None:
        print_note(f"{run} is held ({visible(result.held)}); `fusee runs show` says why")
    elif result.has_failed:
        print_note(f"{run} has failed again; `fusee runs show` says why")
