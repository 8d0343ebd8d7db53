"""`fusee runs query`."""

import click
import msgspec

from fusee.api.requests import QueryRequest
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
from fusee.values.codec.exact import plain_payload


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

    no_engine = (
        f"no process has {target.directory} open, and a query is answered by the workflow's"
        f" code: start your application, or `fusee dev MODULE:ATTR --dir {target.directory}`"
    )
    request = QueryRequest(workflow_id, ordinal, name, payload_of(value))
    payload = plain_payload(target.call(request, no_engine=no_engine)) or b"null"
    if output == TSV:
        print_json_cell(payload)
    else:
        print_json(msgspec.Raw(payload))
