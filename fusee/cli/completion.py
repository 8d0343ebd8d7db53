"""`fusee completion`: complete or fail an operation by its token, or send its heartbeat."""

from typing import Any

import click
import msgspec

from fusee.api.completion_values import encode_error, encode_value
from fusee.api.requests import CompleteRequest, HeartbeatRequest
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv, visible
from fusee.cli.target.caller import Target, target_options
from fusee.cli.values import payload_of
from fusee.record.completion_token import parse_token
from fusee.sdk.current import encode_details

_REPEAT = "repeat the same command; it takes effect only once"


@click.group()
def completion() -> None:
    """Answer a workflow that waits in ctx.await_completion, by the token that it handed out."""


@completion.command("complete")
@click.argument("token")
@click.argument("value", metavar="[JSON]", required=False)
@target_options
@output_option
def complete(token: str, value: str | None, target: Target, output: str) -> None:
    """Complete the operation of TOKEN with a JSON value (@FILE reads it from a file, - from stdin).

    Returns once the value is durable. A value that does not have the declared type is refused, and
    the token stays valid.
    """
    request = CompleteRequest(parse_token(token), encode_value(_parsed(value)))
    _send(target, request, "completed", output)


@completion.command("fail")
@click.argument("token")
@click.argument("message")
@target_options
@output_option
def fail(token: str, message: str, target: Target, output: str) -> None:
    """Fail the operation of TOKEN: the workflow gets CompletionFailed with MESSAGE."""
    request = CompleteRequest(parse_token(token), encode_error(message), is_failure=True)
    _send(target, request, "failed", output)


@completion.command("heartbeat")
@click.argument("token")
@click.argument("details", metavar="[JSON]", required=False)
@target_options
@output_option
def heartbeat(token: str, details: str | None, target: Target, output: str) -> None:
    """Report that the work for TOKEN goes on, optionally with its progress as JSON."""
    request = HeartbeatRequest(parse_token(token), encode_details(_parsed(details)))
    _send(target, request, "alive", output)


def _parsed(value: str | None) -> Any:
    return msgspec.json.decode(payload_of(value) or b"null")


def _send(
    target: Target, request: CompleteRequest | HeartbeatRequest, state: str, output: str
) -> None:
    """Send a request to the engine, and print the operation's address and its new state."""

    no_engine = (
        f"no process has {target.directory} open, and only a running engine accepts a token:"
        f" start your application, or `fusee dev MODULE:ATTR --dir {target.directory}`"
    )
    target.call(request, no_engine=no_engine, advice=_REPEAT)
    key = request.token.key
    if output == JSON:
        print_json({"operation": key, "state": state})
    elif output == TSV:
        print_tsv(("OPERATION", "STATE"), [(key, state)])
    else:
        click.echo(f"{visible(key)}: {state}")
