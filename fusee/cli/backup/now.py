"""`fusee backup now`: upload a base and the log, and wait until both are in the object store."""

import time

import click

from fusee.api.requests import BackupRequest
from fusee.cli.backup.output import no_engine_text, print_fields, size_of
from fusee.cli.backup.progress import progress_bars
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import Seconds, output_option
from fusee.cli.target.caller import Target, target_options

POLL_S = 0.2


@click.command()
@click.option(
    "--wait",
    "wait_s",
    type=Seconds(0),
    default=3600.0,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait for the upload.",
)
@target_options
@output_option
def now(wait_s: float, target: Target, output: str) -> None:
    """Make the primary upload a new base, and wait until all that is committed is backed up."""
    no_engine = no_engine_text(target.directory)
    first = target.call(BackupRequest(), no_engine=no_engine)
    request = BackupRequest(base_since_us=first.now_us)
    deadline = time.monotonic() + wait_s
    with progress_bars("uploading") as progress:
        while True:
            report = target.call(request, no_engine=no_engine, is_repeatable=True)
            if not report.url:
                text = "the engine has no backup configured: set backup.url, and restart it"
                raise CommandFailed(ExitCode.REFUSED, text)
            covered_op = min(report.base_op, report.archived_op)
            if report.base_us >= first.now_us and covered_op >= first.committed_op:
                progress("base", 100, 100)
                break
            if report.error_us > first.now_us:
                raise CommandFailed(ExitCode.FAILED, f"the backup has failed: {report.error}")
            if time.monotonic() >= deadline:
                text = f"the upload is not complete after {wait_s:g} s; the engine continues it"
                raise CommandFailed(ExitCode.UNKNOWN, text)
            progress("base", report.base_percent or 0, 100)
            time.sleep(POLL_S)
    fields = {
        "url": report.url,
        "group_id": report.group_id.hex(),
        "archived_op": report.archived_op,
        "base_op": report.base_op,
        "base_bytes": report.base_bytes,
    }
    text = (
        f"uploaded a base of {size_of(report.base_bytes)} at op {report.base_op}; {report.url} has"
        f" everything up to op {report.archived_op}"
    )
    print_fields(output, fields, text)
