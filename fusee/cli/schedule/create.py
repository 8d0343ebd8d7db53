"""`fusee schedule create`."""

from typing import get_args

import click

from fusee.api.run_options import RunOptions
from fusee.base.durations import LATEST_US, instant_us, to_us
from fusee.cli.options import NAME, TEXT, Seconds, output_option, reason_option
from fusee.cli.output import TABLE, visible
from fusee.cli.runs.start_options import queue_options, with_headers
from fusee.cli.schedule.calls import call
from fusee.cli.schedule.options import OVERLAP, moment_of, name_argument, tz_option
from fusee.cli.schedule.output import print_info
from fusee.cli.target.caller import Target, target_options
from fusee.cli.values import payload_of
from fusee.sdk.schedules.calendar import (
    US_PER_S,
    At,
    Calendar,
    Cron,
    Every,
    Fold,
    Gap,
    rules_of,
    seconds_up,
)
from fusee.sdk.schedules.cron import split_zone
from fusee.sdk.schedules.messages import Put
from fusee.sdk.schedules.state import Definition, Overlap, Timing

_DURATION = Seconds(0, LATEST_US // US_PER_S)


def _cron(text: str, tz: str, gap: Gap | None = None, fold: Fold | None = None) -> Cron:
    """Return the calendar of an expression, in the zone of its prefix or else in that of `--tz`."""
    return Cron(text, tz if split_zone(text)[0] is None else None, gap=gap, fold=fold)


@click.command("create")
@name_argument
@click.option(
    "--workflow",
    required=True,
    type=TEXT,
    metavar="WORKFLOW[@VERSION]",
    help="The workflow to start. Without a version, each run gets the newest.",
)
@click.option(
    "--input",
    "arguments",
    metavar="JSON",
    help="An object with the arguments by name, or another value for the first argument.",
)
@click.option("--cron", multiple=True, metavar="EXPRESSION", help="A cron expression. Repeatable.")
@click.option(
    "--every", multiple=True, type=_DURATION, metavar="DURATION", help="A period. Repeatable."
)
@click.option("--offset", type=_DURATION, default=0, metavar="DURATION", help="Shifts --every.")
@click.option("--at", multiple=True, metavar="TIME", help="A single time. Repeatable.")
@tz_option
@click.option(
    "--gap",
    type=click.Choice(get_args(Gap)),
    help="What happens to a time that the clock jumps over. [default: shift; skip for an expression"
    " for every hour]",
)
@click.option(
    "--fold",
    type=click.Choice(get_args(Fold)),
    help="Which occurrence of a repeated time fires. [default: first; both for an expression for"
    " every hour]",
)
@click.option(
    "--skip", multiple=True, metavar="EXPRESSION", help="Cron times to leave out. Repeatable."
)
@click.option("--starts", metavar="TIME", help="The earliest time at which it fires.")
@click.option("--ends", metavar="TIME", help="The latest time at which it fires.")
@click.option(
    "--overlap",
    type=OVERLAP,
    default="skip",
    show_default=True,
    help="What happens when an earlier run is still open.",
)
@click.option(
    "--catchup",
    type=_DURATION,
    default="365d",
    show_default=True,
    metavar="DURATION",
    help="How late a run may still start.",
)
@click.option(
    "--jitter", type=_DURATION, default=0, metavar="DURATION", help="The longest delay of a start."
)
@click.option(
    "--run-timeout",
    type=Seconds(0.001, LATEST_US // US_PER_S),
    metavar="DURATION",
    help="The time limit of each run. [default: none]",
)
@click.option(
    "--header",
    "headers",
    type=TEXT,
    multiple=True,
    metavar="NAME=VALUE",
    help="A header for each run's steps and children. Repeatable.",
)
@click.option("--pause-on-failure", is_flag=True, help="Pause when a run fails or times out.")
@click.option("--paused", is_flag=True, help="Create the schedule paused.")
@click.option("--replace", is_flag=True, help="Replace the definition if the schedule exists.")
@queue_options
@reason_option
@target_options
@output_option
def create(
    *,
    name: str,
    workflow: str,
    arguments: str | None,
    cron: tuple[str, ...],
    every: tuple[float, ...],
    offset: float,
    at: tuple[str, ...],
    tz: str,
    gap: Gap | None,
    fold: Fold | None,
    skip: tuple[str, ...],
    starts: str | None,
    ends: str | None,
    overlap: Overlap,
    catchup: float,
    jitter: float,
    run_timeout: float | None,
    headers: tuple[str, ...],
    pause_on_failure: bool,
    paused: bool,
    replace: bool,
    queued: RunOptions,
    target: Target,
    output: str,
) -> None:
    """Create a schedule, and print it with its next ten times."""
    if not (cron or every or at):
        raise click.UsageError("say when the schedule fires, with --cron, --every or --at")
    if offset and not every:
        raise click.UsageError("--offset applies to --every")
    try:
        calendars: list[Calendar] = [_cron(text, tz, gap, fold) for text in cron]
        calendars += [Every(period, offset) for period in every]
        if at:
            calendars.append(At([moment_of(text, tz, "--at") for text in at]))
        skipped = [_cron(text, tz) for text in skip]
    except ValueError as error:
        raise click.UsageError(visible(str(error))) from None
    last = None if ends is None else moment_of(ends, tz, "--ends", ends_day=True)
    timing = Timing(
        rules_of(calendars),
        rules_of(skipped),
        None if starts is None else seconds_up(moment_of(starts, tz, "--starts")),
        None if last is None else instant_us(last) // US_PER_S,
        to_us(jitter),
        to_us(catchup),
    )
    workflow_name, _, version = workflow.partition("@")
    definition = Definition(
        timing,
        NAME.convert(workflow_name, None, None),
        NAME.convert(version, None, None) if version else None,
        payload_of(arguments),
        overlap,
        pause_on_failure,
        to_us(run_timeout or 0),
        queue=queued.queue,
        headers=with_headers(RunOptions(), headers).headers,
    )
    put = Put(definition, paused, must_be_new=not replace, is_plain_json=True)
    is_new = call(target, lambda client: client.put(name, put))
    if output == TABLE:
        click.echo(f"{'created' if is_new else 'replaced'} {visible(name)} (durable)")
    print_info(call(target, lambda client: client.describe(name)), output)
