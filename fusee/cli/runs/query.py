"""`fusee runs query`."""

from __future__ import annotations

import click
import msgspec

from fusee.admin.messages import AskQuery, QueryReply
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import (
    NAME,
    output_option,
    run_argument,
    run_option,
)
from fusee.cli.output import (
    TSV,
    print_json,
    print_json_cell,
)
from fusee.cli.target.caller import Target, target_options
from fusee.cli.values import payload_of
from fusee.record.codec.exact import plain_payload


@click.command("query")
@run_argument
@click.argument("name", type=NAME)
@click.argument("value", metavar="[JSON]", required=False)
@run_option
@target_options
@output_option
def query(
    workflow_id: str,
    name: str,
    value: str | None,
    ordinal: int | None,
    target: Target,
    output: str,
) -> None:
    """Send query NAME to a run, and print the answer.

    JSON is the query's input; @FILE reads it from a file, and - from stdin.
    """

    def without_owner() -> QueryReply:
        raise CommandFailed(
            ExitCode.UNAVAILABLE,
            f"no process has {target.directory} open, and a query is answered by the workflow's"
            f" code: start your application, or `fusee dev MODULE:ATTR --dir {target.directory}`",
        )

    request = AskQuery(workflow_id, name, payload_of(value), ordinal)
    answer = target.ask(request, QueryReply, without_owner)
    payload = plain_payload(answer.payload) or b"null"
    if output == TSV:
        print_json_cell(payload)
    else:
        print_json(msgspec.Raw(payload))
