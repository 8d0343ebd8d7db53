"""Build the descriptions and list rows that users see, from the records of a run.

A live engine and the offline tools use the same functions, so both report the same about one log.
"""

from collections.abc import Sequence
from datetime import datetime
from enum import StrEnum
from math import inf
from typing import Any, Literal, cast

import msgspec
from msgspec.structs import replace

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.durations import instant
from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import TREE_RUNS_MAX
from fusee.engine.program import Wait
from fusee.engine.projection.summary import OpenState
from fusee.engine.reports.control_info import ControlEvent, control_fields
from fusee.engine.reports.link_info import ChildInfo, link_fields
from fusee.engine.reports.real_times import in_real_time
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.engine.runs.run_table import RunTable
from fusee.journal.history import History, build_history, size_bytes_in
from fusee.record.attributes import Attributes, changed, values_of
from fusee.record.encryption.turns import Unreadable
from fusee.record.kinds import (
    AnyRecord,
    AttemptFailed,
    Closed,
    Completed,
    Described,
    Immediate,
    MessageScheduled,
    OpKind,
    Outcome,
    Scheduled,
    Status,
)
from fusee.values.codec.exact import plain_payload
from fusee.values.failure.brief import describe_failure
from fusee.values.failure.recorded import FailureInfo
lazy from fusee.journal.machine import JournalLimits
lazy from fusee.values.failure.report import FailureReader

BUILDS_MAX = 20
"""How many changes of its build the description of a run lists."""
LISTED_ATTEMPTS_MAX = 20
ATTEMPTS_CHARS_MAX = 200_000
"""How many failed attempts a description lists, and how much text their tracebacks may have."""


class RunStatus(StrEnum):
    """The state of a run. Every status except `RUNNING` is final."""

    RUNNING = "running"
    COMPLETED = "completed"
    FAILED = "failed"
    CANCELLED = "cancelled"
    TERMINATED = "terminated"
    TIMED_OUT = "timed_out"
    CONTINUED = "continued"


class PendingOperation(msgspec.Struct, frozen=True):
    """An operation that has no outcome yet. `next_at` is when its timer is due, if it has one."""

    position: int
    kind: str
    name: str
    attempt: int
    next_at: datetime | None = None
    last_error: str | None = None
    """The error of the last attempt, or why a transactional step waits for its database."""
    value_type: str | None = None
    """For a wait or completion, the type of its value. Known only while the code is in memory."""
    heartbeat_at: datetime | None = None
    """When the last recorded heartbeat of a step or completion came."""
    details: str | None = None
    """The details of that heartbeat, as JSON text."""
    waits_for_limits: list[str] = []
    """The names of a step's limits while it waits for their permits. Known only to its engine."""
    pool: str | None = None
    """The pool of a remote step, during an attempt. Known only to its engine."""
    waits_for_pool: bool = False
    """Whether no step worker runs that attempt yet."""


class UnreadSignal(msgspec.Struct, frozen=True):
    """A signal that no wait has received."""

    name: str
    signal_id: str
    has_wrong_type: bool = False
    """Whether a wait of its name could not decode it. Known only while the code is in memory."""
    reason: str = ""
    """Why the wait could not decode it."""


class FailedAttempt(msgspec.Struct, frozen=True):
    """An attempt of a step that failed at `at`. The next one, if any, was due at `retry_at`."""

    number: int
    at: datetime
    retry_at: datetime | None
    error: str
    position: int = 0
    name: str = ""
    failure: FailureInfo | None = None
    """The error with its traceback. None if it is encrypted and the caller has no key."""


class LaterRun(msgspec.Struct, frozen=True):
    """A later run of the same ID. If it was deleted, only its ordinal is known."""

    ordinal: int
    status: RunStatus | None = None
    began_by: Literal["start", "retry", "reset", "continue_as_new"] | None = None


class BuildChange(msgspec.Struct, frozen=True):
    """A build has begun to run the code of a run. `position` is that of the run's next call."""

    position: int
    build: str | None = None


class RunInfo(msgspec.Struct, frozen=True):
    """One run as `describe()` returns it. Times are aware and in UTC."""

    id: str
    ordinal: int
    workflow: str
    version: str
    status: RunStatus
    started_at: datetime
    closed_at: datetime | None = None
    held: str | None = None
    held_text: str | None = None
    cancel_requested: bool = False
    paused: bool = False
    unread_signals: dict[str, int] = {}
    pending: list[PendingOperation] = []
    error: str | None = None
    waits_for_nothing: str | None = None
    """Explains that nothing can wake the run: its code waits, but has no pending operation. Known
    only while the code is in memory.
    """
    code: str | None = None
    """Where the code waits: "file:line in function". Known only while it is in memory."""
    continued_as: int | None = None
    """The ordinal of the run that continues this one, if its status is `continued`."""
    continues: int | None = None
    """The ordinal of the run that this one continues."""
    signalled: list[str] = []
    """The first 200 distinct IDs to which the run has sent signals."""
    journal_operations: int = 0
    journal_bytes: int = 0
    """The stored size of inputs and outcomes, which counts against the journal's limit."""
    journal_operations_max: int | None = None
    journal_bytes_max: int | None = None
    """The limits of the engine that answered; None if the files were read without an engine."""
    first_of_chain: int | None = None
    """The ordinal of the chain's first run, if this run continues another. It may have been
    deleted.
    """
    newest_unread_signal: UnreadSignal | None = None
    memo: dict[str, Any] = {}
    status_text: str | None = None
    """The last text that the code passed to `ctx.set_status_text`."""
    finishing: bool = False
    """The workflow's function has ended, and the run waits for handlers, cleanup or steps."""
    delayed_until: datetime | None = None
    """The end of the start's `delay`, if it had one."""
    deadline: datetime | None = None
    """When the run times out, if it was started with a `timeout`."""
    close_reason: str | None = None
    """Why the run was cancelled, terminated or timed out."""
    control_events: list[ControlEvent] = []
    """The newest 20 requests that changed the run's state, oldest first."""
    parent: str | None = None
    """The workflow ID of the run's parent, if the run is a child."""
    parent_ordinal: int | None = None
    """The ordinal of the parent's run that started it."""
    children: list[ChildInfo] = []
    """The first 200 children, open or not, in the order of their starts."""
    child_count: int = 0
    open_children: int = 0
    """How many children have not ended yet. It is 0 once the run itself has ended."""
    patches: list[str] = []
    """The IDs of the patches whose new branch the run has taken."""
    reset_position: int | None = None
    """If a reset or a retry started this run, the first position that it did not copy."""
    is_retry: bool = False
    """Whether a retry started this run."""
    key_ordinals: list[tuple[int, int]] = []
    """After a reset or a retry: pairs of a position and the ordinal that the idempotency keys of
    steps have from there on. Otherwise empty, and all keys have the run's own ordinal."""
    search: dict[str, Any] = {}
    """The values of the run's search attributes, by name."""
    failure: FailureInfo | None = None
    """What `error` summarizes, with its traceback, its causes and the members of a group."""
    failed_attempts: list[FailedAttempt] = []
    """The newest 20 failed attempts of the run's steps, oldest first. `journal()` has all."""
    conditions: list[str] = []
    """Up to 10 places at which the code waits in `ctx.condition`: "file:line in function"."""
    later_runs: list[LaterRun] = []
    """The next and the newest run of this ID. Only a run without any can be retried or reset."""
    state: OpenState | None = None
    """What the run is doing; None once it has ended."""
    forked_from: str | None = None
    forked_from_ordinal: int | None = None
    """If a reset to a new ID started this run, the ID and the ordinal of its source."""
    queue: str | None = None
    """The name of the run's queue, if it has one."""
    priority: int = 0
    """Its priority in that queue."""
    has_next_start: bool = False
    """Whether a debounced start has asked for a run that follows this one."""
    build: str | None = None
    """The last build that has run its code. None if that is unknown, or the code has not run."""
    builds: list[BuildChange] = []
    """The last 20 changes of its build, oldest first. An unknown build is None."""


class JournalEntry(msgspec.Struct, frozen=True):
    """One operation of a run, as its journal holds it. `input` and `outcome` are JSON texts.

    An entry of the kind "cancellation" is no operation, and has position 0. It shows where the code
    received the `CancelledError` of a cancelled run.
    """

    position: int
    kind: str
    name: str
    input: str
    outcome: str | None
    status: str
    """scheduled, value, failure, signal or timed_out. `delivered` tells whether the code has it."""
    delivered: bool
    at: datetime
    took_us: int | None
    attempts: int
    errors: list[str] = []
    input_base: int | None = None
    """Set if `input` is abbreviated: the position whose input it was stored as a difference from.
    `input` is then a JSON object with `base`, the whole `size_bytes`, and the `added` texts."""
    patches: list[str] = []
    """The IDs of the patches whose new branch the code took since the previous operation."""
    failures: list[FailureInfo] = []
    """The tracebacks of `errors`, and then that of the outcome if it is a failure."""


class RunListRow(msgspec.Struct, frozen=True):
    """One run in a list."""

    id: str
    ordinal: int
    workflow: str
    version: str
    status: RunStatus
    held: str | None
    started_at: datetime
    closed_at: datetime | None
    attributes: Attributes = {}
    """The search attributes as they are stored, with `parent`, `schedule` and `fusee.dismissed`.
    Prefer `search`."""
    state: OpenState | None = None
    """What the run is doing; None once it has ended."""
    step: str | None = None
    """The name of the step that the run retries, or whose error has failed it. Of several retried
    steps, it is the one with the most attempts."""
    attempt: int | None = None
    """The number of that step's current or next attempt; in a failed run, of its last one."""
    error: str | None = None
    """The last error of that step, or the error of the failed run: its type, and up to 300
    characters of its message. None if payloads are encrypted."""
    error_type: str | None = None
    """The name of that error's class, without its module."""
    has_later_run: bool = False
    """Whether a later run of the same ID exists, such as a retry of this one."""
    build: str | None = None
    """The last build that has run its code. None if that is unknown, or the code has not run."""

    @property
    def search(self) -> dict[str, Any]:
        """The values of the run's search attributes, by name. Times are aware and in UTC."""
        return values_of(self.attributes)


def status_word(status: Status | None) -> RunStatus:
    """Return the public word for a status; None is an open run."""
    return RunStatus.RUNNING if status is None else RunStatus[status.name]


def describe(
    run: RunState | FinishedRun,
    limits: JournalLimits | None = None,
    table: RunTable | None = None,
    corrections: ClockCorrections = NO_CORRECTIONS,
) -> RunInfo:
    """Return the description of one run. With its table, that includes its later runs."""
    turns = in_real_time(records_of(run), corrections)
    info = describe_history(run, build_history(turns), turns, limits, corrections)
    return info if table is None else with_later_runs(info, table)


def with_later_runs(info: RunInfo, table: RunTable) -> RunInfo:
    """Add `later_runs` to a description."""
    if info.closed_at is None:
        return info
    # Not `table.last_ordinal`, which reads a journal.
    newest = table.remembered(info.id)
    last = newest.ordinal if newest else table.index.last_ordinal(info.id)
    last = max(last, table.last_gone(info.id))
    ordinals = sorted({info.ordinal + 1, last}) if last > info.ordinal else []
    return replace(info, later_runs=[_later_run(table, info.id, one) for one in ordinals])


def _later_run(table: RunTable, workflow_id: str, ordinal: int) -> LaterRun:
    try:
        run = table.find(workflow_id, ordinal)
    except RunStoreDamaged:
        run = None  # The earlier run can still be described.
    if run is None:
        return LaterRun(ordinal)
    status = status_word(run.closed_status)
    if run.reset is not None:
        return LaterRun(ordinal, status, "retry" if run.reset.is_retry else "reset")
    return LaterRun(ordinal, status, "start" if run.continues is None else "continue_as_new")


def describe_history(
    run: RunState | FinishedRun,
    history: History,
    turns: Sequence[Sequence[AnyRecord]],
    limits: JournalLimits | None,
    corrections: ClockCorrections = NO_CORRECTIONS,
) -> RunInfo:
    """Return the description of a run whose records are decoded already, and in real time."""
    started = history.started
    held = run.held if isinstance(run, RunState) else None
    unread = dict(history.uncopied)
    for signal in history.unread():
        unread[signal.name] = unread.get(signal.name, 0) + 1
    closed = history.closed
    pending = [] if closed else _pending(run, history)
    is_finishing = (
        isinstance(run, RunState)
        and run.is_open
        and bool(run.finishing is not None or history.stage)
    )
    return RunInfo(
        id=run.workflow_id,
        ordinal=run.ordinal,
        workflow=started.workflow,
        version=started.version,
        status=status_word(run.closed_status),
        started_at=instant(started.at_us),
        closed_at=instant(closed.at_us) if closed else None,
        held=held.reason if held else None,
        held_text=held.text if held else None,
        unread_signals=unread,
        newest_unread_signal=_newest_unread(run, history),
        pending=pending,
        error=failure_text(closed.payload)
        if closed and closed.payload and _failed(closed)
        else None,
        waits_for_nothing=_waits_for_nothing(run) if isinstance(run, RunState) else None,
        code=_code(run) if isinstance(run, RunState) else None,
        continued_as=run.ordinal + 1 if run.closed_status is Status.CONTINUED else None,
        continues=None if run.continues is None else run.ordinal - 1,
        first_of_chain=None if run.continues is None else run.first_ordinal,
        patches=list(dict.fromkeys(patch_id for _, patch_id in history.patches)),
        reset_position=None if history.reset is None else history.reset.position,
        is_retry=history.reset is not None and history.reset.is_retry,
        forked_from=(history.reset and history.reset.source_id) or None,
        forked_from_ordinal=(history.reset and history.reset.source_ordinal) or None,
        key_ordinals=[] if history.reset is None else list(history.reset.keys),
        signalled=_signalled(history),
        journal_operations=history.position_last,
        journal_bytes=size_bytes_in(history),
        journal_operations_max=None if limits is None else limits.operations,
        journal_bytes_max=None if limits is None else limits.size_bytes,
        finishing=is_finishing,
        state=_state(run, history, pending, turns[-1], corrections, is_finishing=is_finishing)
        if isinstance(run, RunState) and run.is_open
        else None,
        search=values_of(_attributes_of(history)),
        failure=_failure_reader().read(closed.payload) if closed and _failed(closed) else None,
        failed_attempts=_failed_attempts(history, turns),
        conditions=_conditions(run) if isinstance(run, RunState) and run.is_open else [],
        build=history.last_build,
        builds=[BuildChange(one.position, one.build) for one in history.builds[-BUILDS_MAX:]],
        **control_fields(history, turns),
        **link_fields(run.ordinal, history, turns),
    )


def _state(
    run: RunState,
    history: History,
    pending: Sequence[PendingOperation],
    last_turn: Sequence[AnyRecord],
    corrections: ClockCorrections,
    *,
    is_finishing: bool,
) -> OpenState:
    """Return the state of an open run. Lists have it from the run's `Summary` instead."""
    control = history.control
    if run.held is not None:
        return OpenState.HELD
    if control is not None and control.is_paused:
        return OpenState.PAUSED
    if control is not None and control.is_waiting:
        return OpenState.QUEUED
    if control is not None and control.cancel is None and not history.has_turns:
        last_us = max((getattr(record, "at_us", 0) for record in last_turn), default=0)
        if run.program is None and last_us < control.start_us:
            return OpenState.DELAYED
    if control is not None and control.needs_slot:
        return OpenState.QUEUED  # It is about to join its queue.
    steps = [
        one
        for one in pending
        if one.kind in ("step", "completion") and one.position not in history.completions
    ]
    if run.is_parked:  # The others were cancelled without a record, as read-only steps are.
        due_us = corrections.real_us(run.parked().due_us)
        retried = (one for one in steps if one.attempt > 1)
        steps = [one for one in retried if 0 < due_us <= history.attempts[one.position].due_us]
    if any(one.attempt > 1 for one in steps):
        return OpenState.RETRYING
    # A run that is about to continue as new records no stage, so lists do not call it finishing.
    ending = None if run.program is None else run.program.ending
    if is_finishing and (ending is None or ending.next_start is None):
        return OpenState.FINISHING
    return OpenState.ACTIVE if steps else OpenState.WAITING


def _failure_reader(*chars_max: int) -> FailureReader:
    return FailureReader(*chars_max)


def _failed_attempts(history: History, turns: Sequence[Sequence[AnyRecord]]) -> list[FailedAttempt]:
    failed = [
        record
        for records in turns
        for record in records
        if type(record) is AttemptFailed
        or (
            type(record) is Completed
            and record.outcome == Outcome.FAILURE
            and history.scheduled[record.position].op == OpKind.STEP
        )
    ]
    if not failed:
        return []
    reader, attempts = _failure_reader(ATTEMPTS_CHARS_MAX), list[FailedAttempt]()
    for record in reversed(failed[-LISTED_ATTEMPTS_MAX:]):
        name = history.scheduled[record.position].name
        attempts.insert(0, failed_attempt(record, name, reader, ATTEMPTS_CHARS_MAX // 100))
    return attempts


def failed_attempt(
    record: AttemptFailed | Completed, name: str, reader: FailureReader, error_chars_max: int
) -> FailedAttempt:
    """Return an attempt that is retried, or the one whose failure is its operation's outcome."""
    if isinstance(record, AttemptFailed):
        payload, retry_at = record.failure, instant(record.due_us)
    else:
        payload, retry_at = record.payload, None
    error, at = shortened(failure_text(payload), error_chars_max), instant(record.at_us)
    failure = reader.read(payload)
    return FailedAttempt(record.attempt, at, retry_at, error, record.position, name, failure)


def shortened(text: str, chars_max: int) -> str:
    """Return the beginning of a text, with a note if it is longer."""
    if len(text) <= chars_max:
        return text
    return f"{text[:chars_max]}… ({len(text) - chars_max:,} more characters)"


def _conditions(run: RunState) -> list[str]:
    """Return the lines at which a run waits. Without live code, only a parked run has them."""
    program = run.live_program
    if program is not None:
        return list(program.condition_sites())
    return list(run.parked().conditions) if run.is_parked else []


def _attributes_of(history: History) -> Attributes:
    attributes = history.started.attributes
    for record in history.scheduled.values():
        if isinstance(record, Described):
            attributes = changed(attributes, record.changes)
    return attributes


def _newest_unread(run: RunState | FinishedRun, history: History) -> UnreadSignal | None:
    unread = history.unread()
    if not unread:
        return None
    newest = unread[-1]
    signals = run.signals if isinstance(run, RunState) else None
    if signals is None or all(signal.number != newest.number for signal in signals.unfit):
        return UnreadSignal(newest.name, newest.signal_id)
    reason = "" if type(newest.payload) is Unreadable else signals.reasons[newest.number]
    return UnreadSignal(newest.name, newest.signal_id, has_wrong_type=True, reason=reason)


def _signalled(history: History) -> list[str]:
    """Return the IDs that have accepted a message from this run."""
    outcomes = history.immediate
    if history.has_links:
        outcomes = outcomes | history.undelivered | {c.position: c for c in history.deliveries}
    sent = (
        receiver
        for position, record in history.scheduled.items()
        if (receiver := signalled_by(record)) is not None
        and position in outcomes
        and outcomes[position].outcome == Outcome.VALUE
    )
    return list(dict.fromkeys(sent))[:TREE_RUNS_MAX]


def signalled_by(record: Scheduled | Immediate) -> str | None:
    """Return the ID to which an operation sends a signal, or None if it sends none.

    Below format level 3, a group records only the name "<signal> to <ID>". The ID is then taken
    from the name, which gives a wrong result if the signal's own name contains " to ".
    """
    is_queued = isinstance(record, MessageScheduled) and bool(record.signal)
    if isinstance(record, Scheduled) and (record.op == OpKind.MESSAGE or is_queued):
        return record.target or record.name.partition(" to ")[2]
    return None


def _code(run: RunState) -> str | None:
    """Return where the code of a run waits; None if it is not loaded or is being replayed."""
    program = run.live_program
    if program is None:
        return None
    return program.rest().source or None


def _waits_for_nothing(run: RunState) -> str | None:
    """Return an explanation if nothing can wake the code of a run, else None.

    An example is an event that no task will set: the code has received every outcome, and no
    operation is pending.
    """
    program = run.live_program
    if program is None or not run.is_open or run.inbox or program.pending:
        return None
    if program.ending is not None:
        return None
    if program.updates is not None and not program.updates.is_finishing:
        return None
    if program.signal_handlers is not None and program.signal_handlers.by_name:
        return None
    where = _code(run)
    at = f" at {where}" if where else ""
    return (
        f"the code waits{at} for something that only its own code could provide, so nothing can "
        "wake it: it has no pending step, sleep or wait for a signal"
    )


def _failed(closed: Closed) -> bool:
    return closed.status == Status.FAILED


def failure_text(payload: bytes) -> str:
    """Return the type and the message of a recorded failure."""
    if type(payload) is Unreadable:
        return payload.text
    kind, message = describe_failure(payload)
    return f"{kind}: {message}"


def _pending(run: RunState | FinishedRun, history: History) -> list[PendingOperation]:
    done = {c.position for c in history.deliveries} | set(history.undelivered)
    done -= {p for p, record in history.scheduled.items() if record.op == OpKind.UPDATE}
    done |= set(history.immediate)
    found: list[PendingOperation] = []
    program = run.live_program if isinstance(run, RunState) else None
    known_to, pending = history.last_pending if program is None else (inf, program.pending)
    for position, record in history.scheduled.items():
        if isinstance(record, Immediate) or position in done:
            continue
        if position <= known_to and position not in pending and record.op != OpKind.UPDATE:
            continue  # The code cancelled it.
        failed = history.attempts.get(position)
        due_us = failed.due_us if failed else record.due_us
        if position in history.completions:
            due_us = record.due_us  # Its start function is not retried any more.
        beat = history.heartbeats.get(position)
        attempt = run.in_flight.get(position) if isinstance(run, RunState) else None
        codec, last_error = None, failure_text(failed.failure) if failed else None
        if program is not None and record.op in (OpKind.WAIT, OpKind.COMPLETION):
            codec = cast("Wait", program.pending[position]).codec
        found.append(
            PendingOperation(
                position,
                OpKind(record.op).name.lower(),
                record.name,
                failed.attempt + 1 if failed else 1,
                instant(due_us) if due_us else None,
                (attempt.waits_for if attempt else None) or last_error,
                codec.label if codec is not None else None,
                heartbeat_at=instant(beat.at_us) if beat else None,
                details=text_of(beat.details) if beat and beat.details else None,
                waits_for_limits=_awaited_limits(run, position),
                pool=(attempt and attempt.pool) or None,
                waits_for_pool=attempt is not None and attempt.awaits_pool,
            )
        )
    return found


def _awaited_limits(run: RunState | FinishedRun, position: int) -> list[str]:
    attempt = run.in_flight.get(position) if isinstance(run, RunState) else None
    if attempt is None or not attempt.awaits_permit:
        return []
    return list(dict.fromkeys(use.rule.name for use in attempt.call.options.limits or ()))


def text_of(payload: bytes) -> str:
    """Return a payload for display: plain JSON, "null" if empty, or hexadecimal if not UTF-8."""
    try:
        return plain_payload(payload).decode() or "null"
    except UnicodeDecodeError:
        return payload.hex()
