"""`fusee runs show`: a run's status, its pending operations and its journal."""

from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import Any
lazy from datetime import date

import click
import msgspec

from fusee.base.escapes import escape_message
from fusee.cli.options import (
    output_option,
    run_argument,
    run_option,
)
from fusee.cli.output import (
    JSON,
    TSV,
    PayloadCell,
    duration,
    event_text,
    print_json,
    print_table,
    print_tsv,
    timestamp,
    visible,
)
from fusee.cli.runs.list import print_files_notes
from fusee.cli.runs.run_ref import resolve_and_ask
from fusee.cli.target.caller import Target, target_options
from fusee.engine.reports.describe import JournalEntry, RunInfo, text_of
from fusee.values.failure.recorded import FailureInfo, traceback_lines
from fusee.values.failure.report import plain_error

JOURNAL_HEADER = ("POS", "KIND", "NAME", "INPUT", "OUTCOME", "AT", "TOOK", "ATTEMPTS")
PENDING_HEADER = ("POS", "KIND", "NAME", "ATTEMPT", "NEXT", "LAST ERROR")
RESULT_CHARS_MAX = 1_000
"""The table shows this much of a result. JSON and TSV show all of it."""
CELL_CHARS_MAX = 60
"""A longer input or outcome goes below the journal's table, so that its columns stay aligned."""
_INDENT = " "
_FOLLOWED: dict[str | None, str] = {"retry": "retried as", "reset": "reset as"}


@click.command("show")
@run_argument
@run_option
@click.option(
    "--journal", "with_journal", is_flag=True, help="Also list every operation of the run."
)
@target_options
@output_option
def show(
    workflow_id: str,
    ordinal: int | None,
    with_journal: bool,
    target: Target,
    output: str,
) -> None:
    """Show a run (ID or ID/N): its status, its result, and the operations that it waits for."""
    full_inputs = with_journal and output in (JSON, TSV)
    ask = partial(target.show, full_inputs=full_inputs, with_result=True)
    shown = resolve_and_ask(target, workflow_id, ordinal, ask)
    info, journal = shown.info, shown.journal
    result = None if shown.result is None else result_json(shown.result)
    if output == JSON:
        document: dict[str, Any] = {"source": target.source, "run": info}
        if result is not None:
            document["result"] = msgspec.Raw(result)
        print_json({**document, "journal": journal} if with_journal else document)
    elif output == TSV and with_journal:
        print_tsv(JOURNAL_HEADER, [journal_cells(entry) for entry in journal])
    elif output == TSV:
        rows = [(name, _field(value)) for name, value in msgspec.to_builtins(info).items()]
        print_tsv(("FIELD", "VALUE"), [*rows, ("result", PayloadCell(_field(result)))])
    else:
        print_run(info, journal if with_journal else None, result)
    print_files_notes(target)


def _field(value: Any) -> str:
    if value is None:
        return ""
    return value if isinstance(value, str) else msgspec.json.encode(value).decode()


def result_json(payload: bytes) -> str:
    """Return a run's result as JSON text. A payload that is not JSON becomes a JSON string."""
    text = text_of(payload)
    try:
        msgspec.json.decode(text, type=msgspec.Raw)
    except msgspec.DecodeError, RecursionError:
        return msgspec.json.encode(text).decode()
    return text


def print_run(info: RunInfo, journal: list[JournalEntry] | None, result: str | None) -> None:
    """Print a run, with its operations and its result if they are given."""
    _print_head(info)
    if result is not None:
        _print_result(result)
    if journal is not None:
        _print_journal(journal, info.started_at.date())
    elif info.pending:
        click.echo("waits for:")
        rows = [
            (
                str(p.position),
                p.kind,
                p.name,
                str(p.attempt),
                timestamp(p.next_at),
                plain_error(p.last_error or ""),
            )
            for p in info.pending
        ]
        print_table(PENDING_HEADER, rows, _INDENT)
        for p in info.pending:
            if p.waits_for_limits:
                click.echo(f"{p.position} waits for limit {visible(', '.join(p.waits_for_limits))}")
            if p.pool is not None and not p.waits_for_limits:
                doing = "waits for a step worker of" if p.waits_for_pool else "runs in"
                click.echo(f"{p.position} {doing} pool {visible(p.pool)}")
            if p.heartbeat_at is not None:
                details = f"  {visible(p.details[:RESULT_CHARS_MAX])}" if p.details else ""
                click.echo(f"last heartbeat of {p.position}: {timestamp(p.heartbeat_at)}{details}")
    operations = _of(info.journal_operations, info.journal_operations_max)
    size = _of(info.journal_bytes, info.journal_bytes_max)
    click.echo(f"journal: {operations} operations, {size} bytes")
    unread = ", ".join(f"{visible(n)} ×{count}" for n, count in info.unread_signals.items())
    key = _keys(info)
    code = f"      code: {visible(info.code)}" if info.code else ""
    click.echo(f"unread signals: {unread or 'none'}      keys: {key}{code}")
    _print_attempts(_attempts_of(info, journal))


def _attempts_of(
    info: RunInfo, journal: list[JournalEntry] | None
) -> list[tuple[int, str, int, FailureInfo]]:
    """Return the failed attempts of a journal, or else the recent ones of the pending steps."""
    if journal is not None:
        return [
            (entry.position, entry.name or entry.kind, number, failure)
            for entry in journal
            for number, failure in enumerate(entry.failures, 1)
        ]
    pending = {one.position for one in info.pending}
    return [
        (one.position, one.name, one.number, one.failure)
        for one in sorted(info.failed_attempts, key=lambda one: one.position)
        if one.failure is not None and one.position in pending
    ]


def _print_attempts(attempts: list[tuple[int, str, int, FailureInfo]]) -> None:
    """Print tracebacks. Attempts in a row that failed alike share one."""
    for (position, name, failure), alike in groupby(attempts, itemgetter(0, 1, 3)):
        first, *later = (number for _, _, number, _ in alike)
        numbers = f"attempts {first} to {later[-1]}" if later else f"attempt {first}"
        click.echo(f"{visible(name)} at position {position}, {numbers}:")
        _print_traceback(failure)


def _print_traceback(failure: FailureInfo) -> None:
    for origin, line in traceback_lines(failure):
        click.secho(f"  {visible(line)}", bold=origin == "application", dim=origin == "fusee")


def _keys(info: RunInfo) -> str:
    """Return the pattern of the run's idempotency keys, which a reset changes at its position."""
    (_, first), *later = info.key_ordinals or [(1, info.ordinal)]
    name = visible(info.id)
    changes = (f", from position {position} {name}/{of}/<pos>" for position, of in later)
    return f"{name}/{first}/<pos>{''.join(changes)}"


def _print_result(result: str) -> None:
    rest = ""
    if len(result) > RESULT_CHARS_MAX:
        rest = f"... ({len(result):,} characters; -o json shows all)"
    click.echo(f"result: {visible(result[:RESULT_CHARS_MAX])}{rest}")


def _of(count: int, most: int | None) -> str:
    return f"{count:,}" if most is None else f"{count:,} of {most:,}"


def journal_cells(entry: JournalEntry) -> tuple[str, ...]:
    """Format an operation for scripts, with ISO times and durations in microseconds."""
    return (
        str(entry.position),
        entry.kind,
        entry.name,
        PayloadCell(entry.input),
        PayloadCell(entry.outcome or ""),
        entry.at.isoformat(),
        "" if entry.took_us is None else str(entry.took_us),
        str(entry.attempts),
    )


def _print_head(info: RunInfo) -> None:
    name = visible(f"{info.id}/{info.ordinal}  {info.workflow}@{info.version}  {info.status}")
    if info.held is None:
        click.echo(f"{name} as run {info.continued_as}" if info.continued_as else name)
    else:
        first, *rest = escape_message(info.held_text or info.held).splitlines()
        click.echo(f"{name}, held ({info.held}): {visible(first)}")
        for line in rest:
            click.echo(visible(line))
    closed = f"   closed {timestamp(info.closed_at)}" if info.closed_at else ""
    click.echo(f"started {timestamp(info.started_at)}{closed}")
    _print_control(info)
    if info.is_retry:
        click.echo(f"retry of run {info.continues}")
    elif info.forked_from is not None:
        source = f"{visible(info.forked_from)}/{info.forked_from_ordinal}"
        click.echo(f"reset of {source} to position {info.reset_position}, under this new ID")
    elif info.reset_position is not None:
        click.echo(f"reset of run {info.continues} to position {info.reset_position}")
    if info.builds:
        changes = (f"{one.build or 'unknown'} from position {one.position}" for one in info.builds)
        click.echo(f"build: {visible(', '.join(changes))}")
    if info.patches:
        click.echo(f"patches: {visible(', '.join(info.patches))}")
    for later in info.later_runs[1 if info.continued_as else 0 :]:
        is_next = later.ordinal == info.ordinal + 1
        label = _FOLLOWED.get(later.began_by, "followed by") if is_next else "newest:"
        click.echo(f"{label} run {later.ordinal} ({later.status or 'deleted'})")
    if info.error is not None:
        click.echo(f"error: {visible(plain_error(info.error))}")
    if info.failure is not None:
        _print_traceback(info.failure)
    for place in info.conditions:
        click.echo(f"waits in ctx.condition at {visible(place)}")
    if info.waits_for_nothing is not None:
        click.echo(f"nothing can wake it: {visible(info.waits_for_nothing)}")


def _print_control(info: RunInfo) -> None:
    """Print the run's state, its start options and the requests that have changed its state."""
    flags = {
        "paused": info.paused,
        "cancel requested": info.cancel_requested and info.closed_at is None,
        "finishing": info.finishing,
    }
    states = dict.fromkeys([info.state, *(name for name, is_set in flags.items() if is_set)])
    lines = {
        "state": ", ".join(filter(None, states)),
        "parent": info.parent and f"{info.parent}/{info.parent_ordinal}",
        "children": _children_text(info),
        "status text": info.status_text,
        "memo": msgspec.json.encode(info.memo).decode() if info.memo else "",
        "queue": info.queue and f"{info.queue}, priority {info.priority}",
        "next run": "a debounced start follows this run" if info.has_next_start else "",
        "delayed until": info.delayed_until and timestamp(info.delayed_until),
        "deadline": info.deadline and timestamp(info.deadline),
        "reason": info.close_reason,
    }
    for label, text in lines.items():
        if text:
            click.echo(f"{label}: {visible(text)}")
    for event in info.control_events:
        click.echo(visible(event_text(event)))


def _children_text(info: RunInfo) -> str:
    if not info.child_count:
        return ""
    still_open = f", {info.open_children:,} open" if info.closed_at is None else ""
    return f"{info.child_count:,}{still_open}; `fusee runs tree` lists them"


def _print_journal(journal: list[JournalEntry], day: date) -> None:
    below: list[str] = []

    def cell(label: str, entry: JournalEntry, text: str) -> str:
        if len(text) <= CELL_CHARS_MAX:
            return text
        below.append(f"{label} of {entry.position}: {visible(text)}")
        return "(below)"

    rows = [
        _entry_cells(one, cell("input", one, one.input), cell("outcome", one, _outcome(one)), day)
        for one in journal
    ]
    print_table(JOURNAL_HEADER, rows, _INDENT)
    for line in below:
        click.echo(line)


def _entry_cells(entry: JournalEntry, given: str, outcome: str, day: date) -> tuple[str, ...]:
    at = entry.at.strftime("%H:%M:%S" if entry.at.date() == day else "%Y-%m-%d %H:%M:%S")
    errors = "; ".join(
        f"{number}: {plain_error(text)}" for number, text in enumerate(entry.errors, start=1)
    )
    return (
        str(entry.position),
        entry.kind,
        entry.name,
        given,
        outcome,
        at,
        duration(entry.took_us),
        f"{entry.attempts}  ({errors})" if errors else str(entry.attempts),
    )


def _outcome(entry: JournalEntry) -> str:
    if entry.outcome is None:
        return ""
    if entry.kind == "sleep" and entry.status == "value":
        return "woke"
    if entry.status == "failure":
        return f"raised {plain_error(entry.outcome)}"
    return entry.outcome
