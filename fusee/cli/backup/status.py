"""`fusee backup status`: what can be restored, and whether the engine keeps its backup current."""

from dataclasses import replace

import click

from fusee.api.requests import BackupRequest
from fusee.base.errors import FuseeError
from fusee.cli.backup.location import Location, location_options
from fusee.cli.backup.output import no_engine_text, print_fields, size_of, time_of
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option
from fusee.cli.output import print_note, print_warning
from fusee.cli.suggestions import with_target
from fusee.cli.target.caller import Target, target_options
from fusee.runtime.config import BackupConfig
lazy from fusee.api.archive_report import ArchiveReport
lazy from fusee.archive.head import Head

LAG_S_MAX = 300.0
"""A larger lag needs attention, as in the alert FuseeBackupStale."""


@click.command()
@location_options
@target_options
@output_option
def status(location: Location, target: Target, output: str) -> None:
    """Show what the backup can restore and, if an engine answers, how far it is behind.

    Exits with 3 if the engine's last upload failed, if it is more than five minutes behind, or if
    a recent segment is missing or damaged.
    """
    report = _report_of(target)
    if report is not None and report.is_paused:
        note = "the engine is paused after a restore. To let it run: fusee backup resume"
        print_note(with_target(note))
    if report is not None and not report.url:
        print_note("the engine has no backup configured")
        report = None
    if report is not None and report.error:
        print_warning(f"the engine's last upload failed: {report.error}")
    if report is not None and location.config is None and "://" not in report.url:
        # A bucket also needs the engine's endpoint and credentials, so it must be configured.
        location = replace(location, config=BackupConfig(url=report.url))
    archive = location.open(b"" if report is None else report.group_id)
    head, damage = archive.require_intact_head()
    if report is not None and report.group_id != head.group_id:
        report = None
    head = head.in_real_time()
    loss = "" if damage is None else str(damage)
    is_behind = report is not None and report.archived_op > head.end.op
    # The location may be a copy of the engine's backup, which is merely older.
    if not loss and report is not None and is_behind and archive.url.startswith(report.url + "/"):
        loss = f"the engine had uploaded op {report.archived_op}"
    if loss:
        print_warning(
            f"the backup breaks off after {head.end}: {loss}. A running engine uploads a new base"
            f" within about a minute. Until then, restore with --to-op {head.end.op}"
        )
    print_fields(output, _fields(archive.url, head, report), _text(archive.url, head, report))
    if loss or (report is not None and (report.error or report.lag_s > LAG_S_MAX)):
        click.get_current_context().exit(ExitCode.DEGRADED)


def _report_of(target: Target) -> ArchiveReport | None:
    """Return the primary's report, or None: this command must work when the engines are lost."""
    try:
        return target.call(BackupRequest(), no_engine=no_engine_text(target.directory))
    except (CommandFailed, FuseeError, OSError) as error:
        print_note(f"the lag is unknown, because no engine has answered: {error}")
        return None


def _fields(url: str, head: Head, report: ArchiveReport | None) -> dict[str, object]:
    return {
        "url": url,
        "group_id": head.group_id.hex(),
        "archived_op": head.end.op,
        "archived_time": time_of(head.end.ts_us),
        "committed_op": report and report.committed_op,
        "lag_seconds": report and report.lag_s,
        "error": report and (report.error or None),
        "paused": report and report.is_paused,
        "verified_time": time_of(head.verified_us),
        "ranges": [
            {
                "from_op": base.at.op,
                "from_time": time_of(base.at.ts_us),
                "to_op": end.op,
                "to_time": time_of(end.ts_us),
            }
            for base, end in head.ranges()
        ],
        "bases": [
            {"op": base.at.op, "time": time_of(base.begun_us), "bytes": base.size_bytes}
            for base in head.bases
        ],
    }


def _text(url: str, head: Head, report: ArchiveReport | None) -> str:
    newest = head.bases[-1]
    lines = [
        ("backup", url),
        *(("restorable", f"from {base.at} to {end}") for base, end in head.ranges()),
        (
            "bases",
            f"{len(head.bases)}; the newest has {size_of(newest.size_bytes)}, at {newest.at}",
        ),
        ("verified", time_of(head.verified_us) or "never"),
    ]
    if report is not None:
        lines.append(("lag", f"{report.lag_s:.1f} s; op {report.committed_op} is committed"))
    return "\n".join(f"{label:<12}{text}" for label, text in lines)
