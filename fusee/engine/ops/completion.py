"""Completions: hand a token to a start function, then wait until someone uses the token.

    scheduled ──gate──> start function ──returns──> waiting ──> completed, failed,
                         │  ^                                   timed out or cancelled
                         └──┘ retries, as for a step

The start function runs like a step's. Its return is recorded as `CompletionStarted`, which is not
an outcome. If it returns an answer, that is the outcome instead (CP-6). Every outcome is recorded
as soon as it is decided, even a cancellation, so the journal alone tells whether a token is still
valid (CP-2). `commands.complete` handles the callers' side.
"""

from typing import cast

from fusee.base.durations import LATEST_US
from fusee.base.errors import HeartbeatTimeout, StepCancelled
from fusee.engine.ops.handler import OpHandler
from fusee.engine.ops.step import cancel_attempt, start_attempt
from fusee.engine.program import OpResult, PendingCompletion, PendingOp
from fusee.engine.steps.heartbeats import RECORDS_PER_TIMEOUT
from fusee.engine.turns.inbox import has_arrived, record_undelivered
from fusee.record.kinds import AttemptFailed, CompletionStarted, Outcome
from fusee.values.failure.encode import encode_failure
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState

_ANSWER_HEAD = b'{"value":'
"""Begins the JSON of an `Answer`, as the codec of a start function's annotation writes it too."""


class CompletionHandler(OpHandler):
    """A completion ends by its token, by a timeout, or by a failure of its start function."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Arm the timer, and call the start function once the token is durable."""
        _arm_timer(core, run, op)
        position = op.position
        if position in run.in_flight or position in run.attempts or _started(run, position):
            return
        if ticket > core.gate.committed:
            core.gate.when(ticket, start_attempt, (core, run, op))
        else:
            core.starting.append((core, run, op))

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """End the operation at one of its timeouts, or retry its start function."""
        now_us = core.log.now_us()
        if 0 < op.due_us <= now_us:
            _abort(core, run, OpResult(op.position, Outcome.TIMED_OUT))
        elif not _started(run, op.position):
            if op.due_us:
                core.arm_timer(run, op.position, op.due_us)
            core.gate.when(run.last_ticket, start_attempt, (core, run, op))
        elif 0 < _heartbeat_due_us(core, run, op) <= now_us:
            timeout_s = cast("PendingCompletion", op).heartbeat_us / 1e6
            error = HeartbeatTimeout(f"completion '{op.name}' got no heartbeat for {timeout_s:g} s")
            _abort(core, run, OpResult(op.position, Outcome.FAILURE, encode_failure(error)))
        else:
            _arm_timer(core, run, op)  # A heartbeat has moved the deadline.

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Revoke the token, unless the operation already has an outcome."""
        program = run.program
        is_pending = program is not None and program.pending.get(op.position) is op
        if is_pending and not has_arrived(run, op.position):
            error = StepCancelled(f"completion '{op.name}' was cancelled")
            _abort(core, run, OpResult(op.position, Outcome.FAILURE, encode_failure(error)))

    def blocks_close(self, op: PendingOp) -> bool:
        """Return False: the end of the run revokes the token."""
        return False

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return whether the operation waits for its token, or for the delay before a retry."""
        if _started(run, op.position):
            return True
        failed, timer = run.attempts.get(op.position), run.timers.get(op.position)
        return failed is not None and timer is not None and timer.due_us <= failed.due_us


def record_outcome(core: Core, run: RunState, outcome: OpResult) -> None:
    """Record the outcome of a completion, whether or not the run's code is in memory.

    A start function that is still running may finish, but its result is dropped (CP-3).
    """
    if (task := run.in_flight.get(outcome.position)) is not None:
        if task.on_overtaken is not None:
            task.on_overtaken()
        del run.in_flight[outcome.position]
    if run.program is not None and (op := run.program.pending.get(outcome.position)) is not None:
        op.cancel_requested = True  # An attempt that still waits at the gate must not start.
    core.disarm_timer(run, outcome.position)
    if core.meter is not None:
        core.meter.skip_outcome(run, outcome.position)
    record_undelivered(core, run, outcome)
    if run.held is None:
        core.queue(run)


def with_answer(payload: bytes) -> bytes:
    """Return the result of a start function that has answered. Any other has an empty result."""
    return _ANSWER_HEAD + (payload or b"null") + b"}"


def answer_in(result: bytes) -> bytes | None:
    """Invert `with_answer`. Return None if the start function has not answered."""
    if not result:
        return None
    payload = result[len(_ANSWER_HEAD) : -1]
    return b"" if payload == b"null" else payload


def finish_start(core: Core, run: RunState, ended: OpResult | AttemptFailed) -> None:
    """Record how an attempt of a start function has ended."""
    position = ended.position
    if isinstance(ended, AttemptFailed):
        core.append(run, [ended])
        run.set_failed(ended)
    elif ended.outcome is not Outcome.VALUE:
        record_outcome(core, run, ended)
        return
    elif (answer := answer_in(ended.payload)) is not None:
        record_outcome(core, run, OpResult(position, Outcome.VALUE, answer, attempt=ended.attempt))
        return
    else:
        record = CompletionStarted(position, core.log.now_us(), run.ordinal)
        core.append(run, [record])
        if run.completions is None:
            run.completions = {}
        run.completions[position] = record
    core.wake()
    program = run.program
    # Otherwise the end of the next replay arms the timer.
    if program is not None and not program.machine.replaying and not core.draining:
        _arm_timer(core, run, program.pending[position])


def _abort(core: Core, run: RunState, outcome: OpResult) -> None:
    """Record an outcome that did not come by the token, and stop a running start function."""
    attempt = run.in_flight.get(outcome.position)
    record_outcome(core, run, outcome)
    if attempt is not None:
        cancel_attempt(core, attempt)


def _started(run: RunState, position: int) -> CompletionStarted | None:
    """Return the record that the start function has returned for this run's token.

    A record that a reset has copied is about the token of an earlier run, and does not count.
    """
    record = run.completions.get(position) if run.completions else None
    return record if record is not None and record.ordinal == run.ordinal else None


def _heartbeat_due_us(core: Core, run: RunState, op: PendingOp) -> int:
    """Return when a started completion fails for lack of heartbeats, or 0 for never (CP-5)."""
    timeout_us, started = cast("PendingCompletion", op).heartbeat_us, _started(run, op.position)
    if not timeout_us or started is None:
        return 0
    # No heartbeat could be delivered while there was no primary.
    since_us = max(started.at_us, core.reign_began_us)
    last = run.heartbeats.get(op.position) if run.heartbeats else None
    if last is not None:
        # Heartbeats that closely followed the last recorded one were not recorded.
        since_us = max(since_us, last.at_us + timeout_us // RECORDS_PER_TIMEOUT)
    return min(since_us + timeout_us, LATEST_US)


def _arm_timer(core: Core, run: RunState, op: PendingOp) -> None:
    """Arm the operation's timer for the first of its timeout, next retry and heartbeat deadline."""
    position = op.position
    failed = run.attempts.get(position)
    if _started(run, position):
        other_us = _heartbeat_due_us(core, run, op)
    else:
        other_us = 0 if failed is None or position in run.in_flight else failed.due_us
    if due_us := min(filter(None, (op.due_us, other_us)), default=0):
        core.arm_timer(run, position, due_us)
