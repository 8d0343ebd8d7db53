"""`fusee runs signal`, which also warns if the run leaves the signal unread."""

import uuid
from collections.abc import Callable

import click

from fusee.api.requests import ShowRequest, SignalRequest
from fusee.cli.exit_codes import CommandFailed, failure_of
from fusee.cli.options import (
    NAME,
    RUN_ID,
    SIGNAL_ID,
    output_option,
    reason_option,
    run_option,
)
from fusee.cli.output import (
    JSON,
    TSV,
    print_json,
    print_note,
    print_tsv,
    print_warning,
)
from fusee.cli.runs.bulk import BulkCommand, BulkOptions, bulk_options
from fusee.cli.target.caller import Target, target_options
from fusee.cli.values import payload_of
from fusee.engine.reports.unread_signal import signal_warning


@click.command("signal")
@click.argument("words", metavar="[ID] NAME [JSON]", nargs=-1)
@bulk_options("running")
@click.option(
    "--id",
    "signal_id",
    type=SIGNAL_ID,
    metavar="SIGNAL_ID",
    help="The signal's ID. Repeating a signal with the same ID delivers it once. [default: a new"
    " ID]",
)
@run_option
@reason_option
@target_options
@output_option
@click.pass_context
def signal(
    ctx: click.Context,
    words: tuple[str, ...],
    query: str | None,
    pause_s: float,
    is_agreed: bool,
    signal_id: str | None,
    ordinal: int | None,
    target: Target,
    output: str,
) -> None:
    """Send signal NAME to a run, with a JSON value (@FILE reads it from a file, - from stdin).

    Returns once the signal is durable. If no process has the directory open, the run receives the
    signal when one opens it. With --query, omit the ID: the signal goes to every running run that
    matches.

    A signal that the run is not waiting for stays buffered; a warning then names what the run waits
    for. A value of the wrong type is refused if the run is waiting for that signal.

    The value's type is checked only if a process with the workflow's code has the directory open.
    With --query, it is checked only for the first run.
    """
    expected = ("name", "value") if query is not None else ("id", "name", "value")
    if not len(expected) - 1 <= len(words) <= len(expected):
        ctx.fail(f"expected {'NAME' if query is not None else 'ID NAME'} [JSON]")
    given = dict(zip(expected, words, strict=False))
    name, payload = NAME.convert(given["name"], None, ctx), payload_of(given.get("value"))
    unique = signal_id or uuid.uuid4().hex
    advice = (
        "the signal may or may not be durable, and a run takes each ID only once. Repeat it"
        f" with --id {unique}"
    )
    if query is None:
        workflow_id = RUN_ID.convert(given["id"], None, ctx)
        request = SignalRequest(workflow_id, ordinal, name, payload, unique)
        value_differs = target.call(request, advice=advice)
        _warn_if_unread(target, request)
        _print_signalled(value_differs, unique, output)
        return
    if ordinal is not None:
        ctx.fail("--run names a run of one ID; with --query write run = 2")
    sent = 0

    def settle(request: SignalRequest, outcome: Callable[[], bool]) -> bool:
        nonlocal sent
        value_differs = outcome()
        if sent == 0:  # The first run shows a typo early enough for Ctrl-C.
            _warn_if_unread(target, request)
        sent += 1
        return value_differs

    command = BulkCommand(
        target,
        BulkOptions(query, pause_s, is_agreed),
        SignalRequest("", None, name, payload, unique),
        advice,
        settle,
        f"; to resume without signalling a run twice, repeat the command with --id {unique}",
    )
    done = command.run(f"send them signal {name!r}").changed
    if output == JSON:
        print_json({"signalled": done, "id": unique})
    elif output == TSV:
        print_tsv(("SIGNALLED", "ID"), [(str(done), unique)])
    else:
        click.echo(f"signalled {done} runs (durable)")


def _print_signalled(value_differs: bool, unique: str, output: str) -> None:
    if output == JSON:
        print_json({"signalled": True, "id": unique, "value_differs": value_differs})
    elif output == TSV:
        print_tsv(("SIGNALLED", "ID"), [("durable", unique)])
    else:
        click.echo("signalled (durable)")
    if value_differs:
        print_note(
            f"signal {unique} was already sent with another value or name; the first is kept, and"
            " this one is dropped"
        )


def _warn_if_unread(target: Target, sent: SignalRequest) -> None:
    """Warn if the run leaves a signal unread. The question may fail: the signal is durable."""
    try:
        info, _ = target.call(ShowRequest(sent.workflow_id, None, signal_id=sent.identity))
    except Exception as error:
        if not isinstance(error, CommandFailed) and failure_of(error) is None:
            raise
        return
    if warning := signal_warning(info, sent.identity, sent.name):
        print_warning(warning)
