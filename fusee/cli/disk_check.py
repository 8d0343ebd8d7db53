"""`fusee disk-check`: measure the flush latency of a disk."""

from pathlib import Path

import click

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import JSON, TSV, print_json, print_tsv
from fusee.io.disk_check import check_disk, render


@click.command("disk-check")
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
@click.option(
    "--writes",
    type=click.IntRange(min=10, max=1_000_000),
    default=1000,
    show_default=True,
    help="Number of writes to measure with each write method.",
)
@output_option
def disk_check(directory: Path, writes: int, output: str) -> None:
    """Measure the latency of a durable write in DIR, and show the write method an engine will use.

    Warns about a file system that may lose flushed data, and removes its test files. Software
    cannot check whether a disk really keeps the data that it reports as flushed.
    """
    if not directory.exists():
        raise CommandFailed(
            ExitCode.NOT_FOUND,
            f"{directory} does not exist; create it (mkdir -p {directory}) or name a directory on"
            " the disk you want to check",
        )
    report = check_disk(directory, writes=writes)
    if output == JSON:
        print_json(report)
    elif output == TSV:
        print_tsv(
            ("METHOD", "P50_NS", "P99_NS", "CHOSEN", "ERROR"),
            [
                (
                    timing.method.label,
                    str(timing.p50_ns),
                    str(timing.p99_ns),
                    "yes" if timing.method is report.chosen else "no",
                    timing.error or "",
                )
                for timing in report.timings
            ],
        )
        if report.warning is not None:
            click.echo(f"warning: {report.warning}", err=True)
    else:
        click.echo(render(report), nl=False)
