"""`fusee backup restore`: create a data directory from the backup."""

import shlex
import time
from pathlib import Path

import click

from fusee.archive import repeated_steps
from fusee.archive import restore as restoration
from fusee.archive.head import RestorePoint
from fusee.base.durations import instant_us
from fusee.base.iso_times import parse_iso_time
from fusee.cli.backup.location import Location, location_options
from fusee.cli.backup.output import print_fields, size_of, time_of
from fusee.cli.backup.progress import progress_bars
from fusee.cli.options import output_option
from fusee.cli.output import TABLE, print_note, print_table, print_warning
from fusee.io.disk.new_directory import check_new


def _microseconds(context: click.Context, option: click.Parameter, text: str | None) -> int | None:
    if text is None:
        return None
    written = parse_iso_time(text)
    # Guessing the zone or the time of day could lose hours of work.
    if written is None or written.is_date_only or written.moment.tzinfo is None:
        raise click.BadParameter("give a time with its zone, such as 2026-06-02T14:00:00Z")
    return instant_us(written.moment)


@click.command()
@click.argument("directory", metavar="NEWDIR", type=click.Path(path_type=Path))
@click.option(
    "--to-time",
    "to_us",
    metavar="TIME",
    callback=_microseconds,
    help="Stop at the last commit at or before this time, such as 2026-06-02T14:00:00Z.",
)
@click.option("--to-op", type=click.IntRange(min=0), metavar="OP", help="Stop after this batch.")
@click.option(
    "--from-base",
    "base_op",
    type=click.IntRange(min=0),
    metavar="OP",
    help="Start from the base at this op, if a newer one is damaged.",
)
@location_options
@output_option
def restore(
    directory: Path,
    to_us: int | None,
    to_op: int | None,
    base_op: int | None,
    location: Location,
    output: str,
) -> None:
    """Create the data directory NEWDIR from the backup, by default with its newest state.

    NEWDIR gets a new group ID, and belongs to a standalone engine. A new group can be created from
    it. It starts paused: nothing runs until `fusee backup resume`.
    """
    if to_us is not None and to_op is not None:
        raise click.UsageError("give either --to-time or --to-op")
    check_new(directory)
    archive = location.open()
    head = archive.require_head()
    if to_us is not None:
        to_us = head.corrections.last_group_us(to_us)
    with progress_bars("reading") as progress:
        restored = restoration.restore(
            archive,
            head,
            directory,
            RestorePoint(to_op, to_us),
            now_us=time.time_ns() // 1000,
            base_op=base_op,
            progress=progress,
        )
    restored.at = head.real(restored.at)
    steps, steps_file = restored.steps, directory / repeated_steps.FILE
    fields = {
        "directory": str(directory),
        "group_id": restored.group_id.hex(),
        "op": restored.at.op,
        "time": time_of(restored.at.ts_us),
        "base_op": restored.base.at.op,
        "bytes": restored.read_bytes,
        "runs": restored.runs,
        "open_runs": restored.open_runs,
        "pending_steps": steps.pending,
        "forgotten_steps": steps.forgotten,
        "steps_file": str(steps_file),
    }
    text = (
        f"restored {restored.runs:,} runs ({restored.open_runs:,} open) up to {restored.at}, from"
        f" {size_of(restored.read_bytes)}\n{directory} has the new group ID"
        f" {restored.group_id.hex()}\n\nSteps that may run again, all listed in {steps_file}:\n"
        f"  {steps.pending:,} pending at that point, which run again with the same key and input\n"
        f"  {steps.forgotten:,} called after that point, whose keys may recur with other inputs"
    )
    print_fields(output, fields, text)
    if output == TABLE and steps.sample:
        rows = [(step.key, step.step, step.state) for step in steps.sample]
        print_table(("KEY", "STEP", "STATE"), rows, indent="    ")
    if steps.damage:
        print_warning(f"the list of later steps is incomplete: {steps.damage}")
    if to_us is not None and to_us > head.end.ts_us:
        print_note(f"the backup ends before that time, with {head.real(head.end)}")
    print_note(
        "steps that were called after the backup's end, or in a gap, are not listed. They too may"
        " run again, and their keys may recur with other inputs"
    )
    resume = f"fusee backup resume --dir {shlex.quote(str(directory))}"
    print_note(f"the directory starts paused. Review its runs, then run: {resume}")
