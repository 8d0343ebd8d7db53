"""`fusee cluster correct-time`: return an engine whose time is ahead to the time of its clocks."""

import time
from functools import partial

import click

from fusee.api.requests import CorrectClockRequest
from fusee.base.clock_corrections import CORRECTION_US_MIN, lead_text
from fusee.base.durations import instant
from fusee.base.errors import FuseeError
from fusee.cli.backup.output import no_engine_text, print_fields
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.options import output_option, reason_option
from fusee.cli.output import print_note, print_warning, timestamp
from fusee.cli.suggestions import with_target
from fusee.cli.target.caller import Target, target_options
lazy from fusee.api.clock_report import ClockReport
lazy from fusee.cli.schedule.calls import call
lazy from fusee.client.schedules import ScheduleClient

APART_US_MAX = 60_000_000
"""The command refuses if the engine's clock is further than this from that of its own machine."""


@click.command("correct-time")
@click.option("--yes", is_flag=True, help="Correct the time. Without it, only show the difference.")
@reason_option
@target_options
@output_option
def correct_time(yes: bool, target: Target, output: str) -> None:
    """Return the engine to the real time, after clocks that were ahead have been repaired.

    The engine's time does not follow a clock that is set back. After this command, new runs,
    sleeps until a date, schedules and lists use the time of the clocks again. What has fired early
    does not fire again. Repeating the command is harmless. It also lists the earlier corrections.
    """
    no_engine = no_engine_text(target.directory)
    report = target.call(CorrectClockRequest(), no_engine=no_engine)
    _check_clocks(report)
    lead, now = lead_text(report.ahead_us), timestamp(instant(report.clock_us))
    is_ahead = report.ahead_us >= CORRECTION_US_MIN
    if is_ahead and not yes:
        raise CommandFailed(
            ExitCode.REFUSED,
            f"the engine's time is {lead} ahead of its clocks, which show {now}. If that is the"
            " real time, repeat this command with --yes. A correction cannot be undone",
        )
    if is_ahead:
        target.call(CorrectClockRequest(records=True), no_engine=no_engine, is_repeatable=True)
    failed = _replan_schedules(target) if yes else []
    fields = {
        "ahead_seconds": report.ahead_us / 1e6,
        "corrected": is_ahead,
        "earlier_corrections": report.control_events,
    }
    text = f"the engine's time agrees with its clocks, which show {now}"
    print_fields(output, fields, f"set the time back by {lead}, to {now}" if is_ahead else text)
    for event in report.control_events:
        why = f", with the reason {event.reason!r}" if event.reason else ""
        print_note(
            f"{event.by!r} set the time back by {event.detail} at {timestamp(event.at)}{why}"
        )
    if is_ahead:
        print_note(with_target(_old_clock_note(report)))
    if failed:
        for line in failed:
            print_warning(line)
        text = "some schedules may still wait for a time far ahead; repeat this command for them"
        raise CommandFailed(ExitCode.FAILED, text)


def _check_clocks(report: ClockReport) -> None:
    """Refuse while the engine's clocks are wrong, which a correction would make permanent."""
    own_us = time.time_ns() // 1000
    if abs(report.clock_us - own_us) > APART_US_MAX:
        raise CommandFailed(
            ExitCode.REFUSED,
            f"the engine's clocks show {timestamp(instant(report.clock_us))}, but this machine's"
            f" shows {timestamp(instant(own_us))}. Repair those that are wrong, and then repeat"
            " this command",
        )


def _old_clock_note(report: ClockReport) -> str:
    """Say how to find the runs that the correction does not reach (TM-5)."""
    # The correction was made after the report, on a clock that may be ahead of this machine's.
    after_us = max(report.clock_us, time.time_ns() // 1000) + 2_000_000
    query = f"status = 'running' AND started < '{timestamp(instant(after_us))}'"
    return (
        "an open run that has read the wrong time keeps its old clock. When such a run next uses"
        " its clock, its engine or worker logs the run's ID with 'keeps its old clock'. To list"
        f' the runs that may be affected: fusee runs list --query "{query}"'
    )


def _replan_schedules(target: Target) -> list[str]:
    """Have each schedule work out its next time again, and return what has failed (TM-8)."""
    failed: list[str] = []
    for row in call(target, ScheduleClient.rows):
        if not row.is_paused:
            try:
                call(target, partial(ScheduleClient.replan, name=row.name))
            except (CommandFailed, FuseeError) as error:
                failed.append(f"the schedule {row.name!r} was not reached: {error}")
    return failed
