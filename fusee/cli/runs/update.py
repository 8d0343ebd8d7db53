"""`fusee runs update`: send an update to a run, and print its result."""

import uuid

import click
import msgspec

from fusee.api.requests import UpdateRequest, UpdateResultRequest
from fusee.base.errors import UpdateRejected
from fusee.base.escapes import escape_message
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import NAME, SIGNAL_ID, output_option, run_argument, run_option
from fusee.cli.output import TSV, print_json, print_json_cell, print_note
from fusee.cli.target.caller import Target, target_options
from fusee.cli.values import payload_of
from fusee.client.updates import result_of
from fusee.engine.runs.update_index import UpdateReply, UpdateStage
from fusee.values.codec.exact import plain_payload


@click.command("update")
@run_argument
@click.argument("name", type=NAME)
@click.argument("value", metavar="[JSON]", required=False)
@click.option(
    "--id",
    "update_id",
    type=SIGNAL_ID,
    metavar="UPDATE_ID",
    help="The update's ID. Repeating an update with the same ID prints the first result. [default:"
    " a new ID]",
)
@run_option
@target_options
@output_option
def update(
    workflow_id: str,
    name: str,
    value: str | None,
    update_id: str | None,
    ordinal: int | None,
    target: Target,
    output: str,
) -> None:
    """Send update NAME to a run, wait for its handler, and print the result.

    JSON is the update's input; @FILE reads it from a file, and - from stdin. The exit code is 1 if
    the run rejects the update or the handler fails.
    """
    unique = update_id or uuid.uuid4().hex
    request = UpdateRequest(workflow_id, ordinal, name, payload_of(value), unique)
    reply = _send(target, request, unique)
    if reply.input_differs:
        print_note(f"update {unique} was already sent with another value; the first value is kept")
    if reply.stage is UpdateStage.ACCEPTED:
        reply = _send(target, UpdateResultRequest(workflow_id, reply.ordinal, unique), unique)
    try:
        payload = plain_payload(result_of(workflow_id, name, reply)) or b"null"
    except UpdateRejected as error:
        raise CommandFailed(ExitCode.FAILED, escape_message(f"rejected: {error}")) from error
    if output == TSV:
        print_json_cell(payload)
    else:
        print_json(msgspec.Raw(payload))


def _send(
    target: Target, request: UpdateRequest | UpdateResultRequest, update_id: str
) -> UpdateReply:
    no_engine = (
        f"no process has {target.directory} open, and an update is handled by the workflow's"
        f" code: start your application, and repeat the command with --id {update_id}"
    )
    advice = f"so that the run handles it only once, repeat the command with --id {update_id}"
    return target.call(request, no_engine=no_engine, advice=advice)
