"""`fusee queue`: list the queues of runs, and pause, resume and resize them."""

import uuid
from typing import Any

import click

from fusee.api.requests import ChangeQueueRequest, ListQueuesRequest, QueueVerb, Request
from fusee.base.limits import LIMIT_SIZE_MAX
from fusee.cli.options import NAME, output_option, reason_option
from fusee.cli.output import (
    JSON,
    TSV,
    print_json,
    print_last_change,
    print_note,
    print_table,
    print_tsv,
)
from fusee.cli.target.caller import Target, target_options
from fusee.sdk.queues import checked_rule
lazy from fusee.engine.reports.list_types import QueueInfo

_COUNT = click.IntRange(1, LIMIT_SIZE_MAX)
_HEADER = (
    *("NAME", "STATE", "WAITING", "RUNNING", "HELD", "PAUSED"),
    *("CONCURRENCY", "PER_KEY", "RATE", "PER_SECONDS", "BURST", "MAX_WAITING", "CHANGED"),
)


@click.group()
def queue() -> None:
    """List, pause, resume and resize the queues of runs."""


@queue.command("list")
@target_options
@output_option
def list_(target: Target, output: str) -> None:
    """List the queues. HELD and PAUSED count the running runs that keep a slot without using it."""
    _call(target, ListQueuesRequest(), output)


@queue.command()
@click.argument("name", type=NAME)
@reason_option
@target_options
@output_option
def pause(name: str, target: Target, output: str) -> None:
    """Admit no further run of queue NAME. Running runs go on, and starts are still accepted."""
    _change(target, "pause", name, output)


@queue.command()
@click.argument("name", type=NAME)
@reason_option
@target_options
@output_option
def resume(name: str, target: Target, output: str) -> None:
    """Admit the runs of queue NAME again."""
    _change(target, "resume", name, output)


@queue.command("set")
@click.argument("name", type=NAME)
@click.option("--concurrency", type=_COUNT, metavar="N", help="How many runs may have a slot.")
@click.option("--concurrency-per-key", type=_COUNT, metavar="N", help="The same for each key.")
@click.option("--rate", type=_COUNT, metavar="N", help="How many runs to admit in each period.")
@click.option("--per", metavar="DURATION", help="The period of the rate, such as 1m.")
@click.option("--burst", type=_COUNT, metavar="N", help="How many runs to admit at once.")
@click.option("--max-waiting", type=_COUNT, metavar="N", help="How many runs may wait.")
@reason_option
@target_options
@output_option
def set_(name: str, target: Target, output: str, **bounds: Any) -> None:
    """Change some bounds of queue NAME. The others stay, and running runs keep their slots.

    The change is durable, and replaces what the code declares until `fusee queue reset`.
    """
    _change(target, "set", name, output, **bounds)


@queue.command()
@click.argument("name", type=NAME)
@reason_option
@target_options
@output_option
def reset(name: str, target: Target, output: str) -> None:
    """Undo `fusee queue set`. A queue without runs that the code no longer has is removed."""
    _change(target, "reset", name, output)


def _change(target: Target, verb: QueueVerb, name: str, output: str, **bounds: Any) -> None:
    try:
        request = ChangeQueueRequest.checked(verb, checked_rule(name, **bounds), uuid.uuid4().hex)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    _call(target, request, output)


def _call(target: Target, request: Request[list[QueueInfo]], output: str) -> None:
    no_engine = (
        f"no process has {target.directory} open, and only a running engine manages its queues:"
        f" start your application, or `fusee dev MODULE:ATTR --dir {target.directory}`"
    )
    advice = "check with `fusee queue list`" if request.changes else ""
    queues = target.call(request, no_engine=no_engine, advice=advice)
    if output == JSON:
        print_json({"queues": queues})
    elif output == TSV:
        print_tsv(_HEADER, list(map(_row, queues)))
    elif queues:
        print_table(_HEADER, list(map(_row, queues)))
        for info in () if request.changes else queues:
            print_last_change(info.name, info.control_events)
    else:
        print_note("the queue is removed" if request.changes else "no queues")


def _row(info: QueueInfo) -> tuple[str, ...]:
    counts = info.waiting, info.running, info.held, info.paused
    bounds = info.concurrency, info.concurrency_per_key, info.rate, info.per_s, info.burst
    return (
        info.name,
        "paused" if info.is_paused else "open",
        *map(str, counts),
        *("" if bound is None else f"{bound:.15g}" for bound in (*bounds, info.max_waiting)),
        "yes" if info.is_changed else "no",
    )
