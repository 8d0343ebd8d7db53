"""Print schedules."""

from collections.abc import Sequence
from datetime import timedelta

import click

from fusee.base.durations import duration_text
from fusee.cli.output import (
    JSON,
    TSV,
    event_text,
    print_json,
    print_table,
    print_tsv,
    timestamp,
    visible,
)
lazy from fusee.sdk.schedules.messages import ScheduleInfo, ScheduleListRow

_HEADER = ("NAME", "WORKFLOW", "WHEN", "STATE", "NEXT", "LAST", "RUNNING", "STARTED", "MISSED")


def print_rows(
    output: str, document: object, header: Sequence[str], rows: Sequence[Sequence[str]]
) -> None:
    """Print a JSON document, or the same facts as a table."""
    if output == JSON:
        print_json(document)
    elif output == TSV:
        print_tsv(header, rows)
    else:
        print_table(header, rows)


def _state_of(row: ScheduleListRow) -> str:
    if row.held:
        return f"held ({row.held})"
    if row.failed_starts:
        return "cannot start"
    if row.is_paused:
        return "paused"
    return "active" if row.next_at is not None else "idle"


def print_list(schedules: Sequence[ScheduleListRow], output: str) -> None:
    """Print one line for each schedule."""
    rows = [
        (
            *(row.name, row.workflow, row.when, _state_of(row), timestamp(row.next_at)),
            *(row.last_status, str(row.running), str(row.started), str(sum(row.missed.values()))),
        )
        for row in schedules
    ]
    print_rows(output, {"schedules": schedules}, _HEADER, rows)


def print_info(info: ScheduleInfo, output: str) -> None:
    """Print the description of a schedule. A table leaves out the fields without a value."""
    if output == JSON:
        print_json(info)
        return
    fields: dict[str, object] = {
        "name": info.name,
        "state": _state_of(info),
        "note": info.note,
        "workflow": f"{info.workflow}@{info.version}" if info.version else info.workflow,
        "input": info.input,
        "when": info.when,
        "skip": info.skip,
        "starts": timestamp(info.starts),
        "ends": timestamp(info.ends),
        "overlap": info.overlap,
        "catchup": info.catchup,
        "jitter": info.jitter,
        "run timeout": info.timeout,
        "on failure": "pause" if info.pause_on_failure else "",
        "started": str(info.started),
        "missed": ", ".join(f"{count} {reason}" for reason, count in info.missed.items()),
        "waiting": info.waiting,
        "start error": info.start_error,
        "last status": info.last_status,
        "last failure": info.last_failure,
    }
    rows = [(label, _text_of(value, output)) for label, value in fields.items() if value]
    rows += [("running", run_id) for run_id in info.running_ids]
    rows += [("recent", run_id) for run_id in info.recent_ids]
    rows += [("next", timestamp(moment)) for moment in info.upcoming]
    rows += [("change", event_text(event)) for event in info.control_events]
    if output == TSV:
        print_tsv(("FIELD", "VALUE"), rows)
        return
    before = ""
    for label, value in rows:
        click.echo(f"{'' if label == before else label:<14}{visible(value)}")
        before = label


def _text_of(value: object, output: str) -> str:
    if isinstance(value, timedelta) and output != TSV and not value.microseconds:
        return duration_text(int(value.total_seconds()))
    return str(value)
