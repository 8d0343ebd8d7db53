"""`fusee limit`: list the concurrency limits and rate limits of an engine, and change them."""

import uuid

import click

from fusee.api.requests import ChangeLimitRequest, ListLimitsRequest, Request
from fusee.base.limits import LIMIT_SIZE_MAX
from fusee.cli.options import NAME, output_option, reason_option
from fusee.cli.output import (
    JSON,
    TABLE,
    TSV,
    print_json,
    print_last_change,
    print_note,
    print_table,
    print_tsv,
)
from fusee.cli.target.caller import Target, target_options
from fusee.embed.limits import change_request
lazy from fusee.engine.steps.permits import LimitInfo

_HEADER = (
    "NAME",
    "KIND",
    "SIZE",
    "PER_SECONDS",
    "BURST",
    "DECLARED",
    "CHANGED",
    "IN_USE",
    "WAITING",
)


@click.group()
def limit() -> None:
    """List and change the concurrency limits and rate limits of steps."""


@limit.command("list")
@target_options
@output_option
def list_(target: Target, output: str) -> None:
    """List the limits, with the permits in use and the waiting attempts of all their keys."""
    limits = _call(target, ListLimitsRequest())
    _print(limits, output)
    for info in limits if output == TABLE else ():
        print_last_change(info.name, info.control_events)


@limit.command("set")
@click.argument("name", type=NAME)
@click.argument("size", type=click.IntRange(0, LIMIT_SIZE_MAX))
@click.option("--per", metavar="DURATION", help="The new period of a rate limit, such as 1m.")
@click.option("--burst", type=click.IntRange(1, LIMIT_SIZE_MAX), help="A rate limit's new burst.")
@reason_option
@target_options
@output_option
def set_(
    name: str, size: int, per: str | None, burst: int | None, target: Target, output: str
) -> None:
    """Change limit NAME to SIZE attempts at a time, or in each period. 0 lets none start.

    The change is durable, and replaces what the code declares until `fusee limit reset`. Running
    attempts finish.
    """
    try:
        request = change_request(name, size, per, burst, uuid.uuid4().hex)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--per") from None
    _print(_call(target, request), output)


@limit.command("reset")
@click.argument("name", type=NAME)
@reason_option
@target_options
@output_option
def reset(name: str, target: Target, output: str) -> None:
    """Remove the change of limit NAME, so that the code's definition applies again."""
    _print(_call(target, ChangeLimitRequest(name, None, uuid.uuid4().hex)), output)


def _call[T](target: Target, request: Request[T]) -> T:
    no_engine = (
        f"no process has {target.directory} open, and only a running engine knows its limits:"
        f" start your application, or `fusee dev MODULE:ATTR --dir {target.directory}`"
    )
    advice = "check with `fusee limit list`" if request.changes else ""
    return target.call(request, no_engine=no_engine, advice=advice)


def _print(limits: list[LimitInfo], output: str) -> None:
    if output == JSON:
        print_json({"limits": limits})
        return
    rows = [
        (
            info.name,
            info.kind,
            str(info.size),
            "" if info.per_s is None else f"{info.per_s:.15g}",
            "" if info.burst is None else str(info.burst),
            "" if info.declared_size is None else str(info.declared_size),
            "yes" if info.is_changed else "no",
            str(info.in_use) if info.kind == "concurrency" else "",
            str(info.waiting),
        )
        for info in limits
    ]
    if output == TSV:
        print_tsv(_HEADER, rows)
    elif rows:
        print_table(_HEADER, rows)
    else:
        print_note("no limits")
