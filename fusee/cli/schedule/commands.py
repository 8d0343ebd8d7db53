"""The `fusee schedule` group and its short commands."""

import click

from fusee.base.limits import SCHEDULE_TIMES_MAX
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import REASON, output_option, reason_option
from fusee.cli.output import TABLE, print_note, timestamp, visible
from fusee.cli.schedule.calls import call
from fusee.cli.schedule.create import create
from fusee.cli.schedule.options import OVERLAP, moment_of, name_argument, tz_option
from fusee.cli.schedule.output import print_info, print_list, print_rows
from fusee.cli.target.caller import Target, target_options
from fusee.client.schedules import RunWaits
lazy from fusee.sdk.schedules.state import Overlap


@click.group()
def schedule() -> None:
    """Create, inspect and control schedules."""


schedule.add_command(create)


def _report(output: str, text: str, **facts: object) -> None:
    """Print a sentence for people, or the same facts for programs."""
    if output == TABLE:
        click.echo(visible(text))
        return
    cells = [
        str(value).lower() if isinstance(value, bool) else str(value) for value in facts.values()
    ]
    print_rows(output, facts, [key.upper() for key in facts], [cells])


@schedule.command("list")
@target_options
@output_option
def list_schedules(target: Target, output: str) -> None:
    """List all schedules."""
    print_list(call(target, lambda client: client.rows(), needs_engine=False), output)


@schedule.command()
@name_argument
@target_options
@output_option
def show(name: str, target: Target, output: str) -> None:
    """Print a schedule's definition, its recent runs and its next ten times."""
    print_info(call(target, lambda client: client.describe(name)), output)


@schedule.command("next")
@name_argument
@click.option(
    "--count",
    type=click.IntRange(1, SCHEDULE_TIMES_MAX),
    default=10,
    show_default=True,
    help="How many times to print.",
)
@target_options
@output_option
def next_times(name: str, count: int, target: Target, output: str) -> None:
    """Print a schedule's next times, without jitter."""
    times = call(target, lambda client: client.next(name, count))
    print_rows(output, {"times": times}, ("TIME",), [(timestamp(time),) for time in times])


@schedule.command()
@name_argument
@click.option(
    "--note", "--reason", "note", type=REASON, default="", help="The reason, which `show` prints."
)
@target_options
@output_option
def pause(name: str, note: str, target: Target, output: str) -> None:
    """Stop starting runs. The times that pass are not caught up later."""
    changed = call(target, lambda client: client.pause(name, note))
    text = f"paused {name} (durable)" if changed else f"{name} was paused already"
    _report(output, text, name=name, changed=changed)


@schedule.command()
@name_argument
@reason_option
@target_options
@output_option
def resume(name: str, target: Target, output: str) -> None:
    """Let a paused schedule start runs again."""
    changed = call(target, lambda client: client.resume(name))
    text = f"resumed {name} (durable)" if changed else f"{name} was not paused"
    _report(output, text, name=name, changed=changed)


@schedule.command()
@name_argument
@click.option("--overlap", type=OVERLAP, help="The policy for this run. [default: the schedule's]")
@reason_option
@target_options
@output_option
def trigger(name: str, overlap: Overlap | None, target: Target, output: str) -> None:
    """Start an extra run now, even if the schedule is paused."""
    try:
        run_id = call(target, lambda client: client.trigger(name, overlap, awaits_worker=False))
    except RunWaits as waits:
        _report(output, "triggered (durable)", name=name, id="")
        print_note(str(waits))
        return
    if run_id is None:
        raise CommandFailed(
            ExitCode.REFUSED,
            f"the overlap policy has skipped the run, because another run of {name} is open or"
            " waiting; try again later, or pass --overlap",
        )
    _report(output, f"triggered {run_id} (durable)", name=name, id=run_id)


@schedule.command()
@name_argument
@click.option("--from", "first", required=True, metavar="TIME", help="The beginning, inclusive.")
@click.option(
    "--to",
    "last",
    required=True,
    metavar="TIME",
    help="The end, inclusive. A date alone includes that whole day.",
)
@tz_option
@click.option(
    "--overlap",
    type=OVERLAP,
    default="buffer_all",
    show_default=True,
    help="The policy for these runs.",
)
@click.option(
    "--repeat",
    is_flag=True,
    help="Also run the times that have had a run, under new IDs and idempotency keys.",
)
@reason_option
@target_options
@output_option
def backfill(
    name: str,
    first: str,
    last: str,
    tz: str,
    overlap: Overlap,
    repeat: bool,
    target: Target,
    output: str,
) -> None:
    """Start a run for each past time of a schedule that has not had one."""
    start, end = moment_of(first, tz, "--from"), moment_of(last, tz, "--to", ends_day=True)
    result = call(target, lambda client: client.backfill(name, start, end, overlap, repeat=repeat))
    accepted, already_run, skipped = result.accepted, result.already_run, result.skipped
    before = "" if repeat else f"{already_run} already ran, "
    text = (
        f"{accepted + already_run + skipped} times: {before}{accepted} started"
        f" or waiting{f', {skipped} skipped' if skipped else ''}"
    )
    _report(output, text, name=name, accepted=accepted, already_run=already_run, skipped=skipped)


@schedule.command()
@name_argument
@reason_option
@target_options
@output_option
def delete(name: str, target: Target, output: str) -> None:
    """Delete a schedule. Its open runs go on."""
    call(target, lambda client: client.delete(name))
    _report(output, f"deleted {name} (durable)", name=name, deleted=True)
