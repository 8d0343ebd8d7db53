"""Accept the calls that present a completion token: complete, fail and heartbeat.

These functions decide from the run's journal, so they work while its code is not in memory. Only
the check of a value's type needs the code, and the caller makes it first, as a query (CP-4).
"""

import msgspec

from fusee.base.errors import (
    CompletionClosed,
    CompletionNotFound,
    HeartbeatTimeout,
    PayloadError,
    StepCancelled,
)
from fusee.engine.encryption.policy import check_readable
from fusee.engine.ops.completion import record_outcome
from fusee.engine.program import OpResult
from fusee.engine.runs.lookup import CommandRefusal, ticket_of
from fusee.engine.runs.run_state import FinishedRun, RunState, newest_records
from fusee.engine.steps.heartbeats import record_heartbeat, record_interval_s
from fusee.record.completion_token import Token, decode_input
from fusee.record.kinds import Completed, Heartbeat, OpKind, Outcome, Scheduled
from fusee.values.codec.exact import is_same_json
from fusee.values.failure.brief import describe_failure
from fusee.values.failure.recorded import name_of_class
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core

CHECK_QUERY = "\0completion "
"""With a position appended, the name of the query that checks a value. No user's query has NUL."""

_OUTCOME_OF_ERROR = {
    name_of_class(StepCancelled): "cancelled",
    name_of_class(HeartbeatTimeout): "timed_out",
}
_TEXT_OF_OUTCOME = {
    "completed": "was already completed",
    "failed": "has already failed",
    "timed_out": "has timed out",
    "cancelled": "was cancelled",
    "run_ended": "was revoked when its run ended",
}


class _Completion(msgspec.Struct):
    """What the journal says about the operation of a valid token."""

    run: RunState | FinishedRun
    scheduled: Scheduled
    completed: Completed | None
    heartbeat: Heartbeat | None


def is_open(core: Core, token: Token) -> bool:
    """Return whether a token can still be used. Raises `CommandRefusal` if it is not valid."""
    found = _find(core, token)
    return found.completed is None and found.run.closed_status is None


def complete(core: Core, token: Token, outcome: Outcome, payload: bytes) -> Ticket:
    """Record a value or a failure. Raises `CommandRefusal`, and then appends nothing.

    A call that repeats the recorded outcome is acknowledged again, even after the run has ended:
    its sender may have lost the first answer.
    """
    found = _find(core, token)
    if found.completed is not None and _is_same(found.completed, outcome, payload):
        return ticket_of(core, found.run)
    run = _open_run(core, found)
    record_outcome(core, run, OpResult(token.position, outcome, payload))
    return run.last_ticket


def heartbeat(core: Core, token: Token, details: bytes) -> Ticket:
    """Take a heartbeat, and record it unless one was recorded recently. Raises `CommandRefusal`."""
    found = _find(core, token)
    run, last = _open_run(core, found), found.heartbeat
    interval_s = record_interval_s(decode_input(found.scheduled.input).heartbeat_us / 1e6)
    if last is None or core.log.now_us() >= last.at_us + interval_s * 1e6:
        kept = b"" if last is None else last.details
        record_heartbeat(core, run, token.position, details or kept)
        if run.program is None and run.held is None:
            core.queue(run)  # The record has unparked the run.
    return run.last_ticket


def _find(core: Core, token: Token) -> _Completion:
    """Return the operation of a token. Every invalid token gets the same refusal."""
    run = core.table.find(token.workflow_id, token.ordinal)
    if run is not None:
        found = _read(run, token.position)
        if found is not None:
            records = found.scheduled, found.completed, found.heartbeat
            try:
                check_readable(run, [record for record in records if record is not None])
            except PayloadError as unreadable:
                raise CommandRefusal(unreadable, ticket_of(core, run)) from None
            if decode_input(found.scheduled.input).accepts(token):
                return found
    error = CompletionNotFound(
        "no completion has this token: the token is wrong, or its run was deleted"
    )
    raise CommandRefusal(error, core.log.appended)


def _read(run: RunState | FinishedRun, position: int) -> _Completion | None:
    completed, heartbeat = None, None
    for record in newest_records(run):
        if type(record) is Scheduled and record.position == position:
            is_completion = record.op == OpKind.COMPLETION
            return _Completion(run, record, completed, heartbeat) if is_completion else None
        if type(record) is Completed and record.position == position:
            completed = completed or record
        elif type(record) is Heartbeat and record.position == position:
            heartbeat = heartbeat or record
    return None


def _open_run(core: Core, found: _Completion) -> RunState:
    """Return the run of a completion that has no outcome yet. Raises `CommandRefusal` otherwise."""
    run = found.run
    if found.completed is None and isinstance(run, RunState) and run.is_open:
        return run
    outcome = _outcome_word(found.completed)
    name = f"completion '{found.scheduled.name}' of run {run.workflow_id}/{run.ordinal}"
    error = CompletionClosed(f"{name} {_TEXT_OF_OUTCOME[outcome]}", outcome)
    raise CommandRefusal(error, ticket_of(core, run))


def _outcome_word(completed: Completed | None) -> str:
    """Return the value of `CompletionClosed.outcome`."""
    if completed is None:
        return "run_ended"
    if completed.outcome == Outcome.FAILURE:
        return _OUTCOME_OF_ERROR.get(describe_failure(completed.payload)[0], "failed")
    return "completed" if completed.outcome == Outcome.VALUE else "timed_out"


def _is_same(completed: Completed, outcome: Outcome, payload: bytes) -> bool:
    if completed.outcome != outcome:
        return False
    if outcome is Outcome.FAILURE:  # A repeated failure may have another traceback.
        return describe_failure(completed.payload) == describe_failure(payload)
    return is_same_json(completed.payload, payload)
