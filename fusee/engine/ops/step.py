"""Steps: start attempts, and turn their results into outcomes or retries.

A step with effects waits at the gate for its own `Scheduled` record, so no function runs before its
intent is durable (ST-1). A read-only step starts at once. `engine.retry` decides what follows a
failed attempt.
"""

from typing import Any, cast

from fusee.base.errors import StepCancelled
from fusee.base.limits import WEIGHED_BYTES_MIN
from fusee.base.run_rules import call_at_level
from fusee.engine.ops.handler import OpHandler
from fusee.engine.program import OpResult, PendingOp
from fusee.engine.runs.lifecycle import hold_for_finding
from fusee.engine.runs.run_state import AttemptState, Forwarded, Relayed, RunState
from fusee.engine.steps.failing_steps import WARNED_ATTEMPT_MIN, failing_step_text
from fusee.engine.turns.inbox import drop_from_inbox, has_arrived, record_undelivered
from fusee.record.kinds import AttemptFailed, Outcome
from fusee.values.failure.encode import encode_failure
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.steps.retry import retry_or_fail
lazy from fusee.engine.steps.step_task import StepCall, StepTask
lazy from fusee.engine.streams.writes import note_stored_result

_VALUE = Outcome.VALUE


class StepHandler(OpHandler):
    """A step runs its function, once for each attempt."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Start the next attempt when it is allowed to, and never inside the current turn."""
        if op.position in run.in_flight:
            return  # An attempt from before the run was unloaded still runs, and its result counts.
        if run.attempts and op.position in run.attempts:
            core.arm_timer(run, op.position, run.attempts[op.position].due_us)
        elif ticket > core.gate.committed and not op.read_only:
            core.gate.when(ticket, start_attempt, (core, run, op))
        else:
            core.starting.append((core, run, op))

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Start a retry, once the record of the failed attempt is committed."""
        core.gate.when(run.last_ticket, start_attempt, (core, run, op))

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Ask a running attempt to stop. If none runs, fail the step with `StepCancelled`.

        A transactional step that may have committed first looks its key up (DB-13).
        """
        core.disarm_timer(run, op.position)
        attempt = run.in_flight.get(op.position)
        if attempt is not None and _needs_look_up(op) and core.steps.withdraw([attempt]):
            del run.in_flight[op.position]
            attempt = None
        if attempt is not None:
            if attempt.call.on_cancel != "abandon":
                if not attempt.cancel_requested:  # A replay must not interrupt its cleanup.
                    cancel_attempt(core, attempt)
                return
            if not core.steps.withdraw([attempt]):
                return
            del run.in_flight[op.position]
        program = run.program
        if program is None:
            return
        if program.pending.get(op.position) is not op:
            drop_from_inbox(core, run, op.position)
            return
        if has_arrived(run, op.position):
            return
        # The step waits at the gate or between two attempts, and its function never runs again.
        step = (core, run, op)
        if not _needs_look_up(op):
            run.inbox.append(_cancelled(run, op))
            core.queue(run)
        elif run.last_ticket > core.gate.committed:
            core.gate.when(run.last_ticket, start_attempt, step)
        else:
            core.starting.append(step)

    def blocks_close(self, op: PendingOp) -> bool:
        """Return whether the step has effects, whose outcome the journal should record."""
        if op.cancel_requested and cast("StepCall", op).on_cancel != "wait":
            return False
        return not op.read_only

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return whether the step only waits for the delay before its next attempt."""
        return op.position in run.timers


def start_attempt(step: tuple[Core, RunState, PendingOp]) -> None:
    """Pass the next attempt to the executor, unless the step is no longer wanted.

    The records before it must be committed, or the step must be read-only.
    """
    core, run, op = step
    program, position = run.program, op.position
    if (
        core.draining
        or program is None
        or (op.cancel_requested and (not _needs_look_up(op) or has_arrived(run, position)))
        or program.pending.get(position) is not op
        or position in run.in_flight
    ):
        return
    if run.control is not None and run.control.waiting_steps is not None:
        # A cancellation waits in the inbox, so the code may be about to cancel this step (CT-3).
        run.control.waiting_steps.append(op)
        return
    call: Any = op  # Also a `StepCall`; `cast` would cost a function call.
    started = run.started or run.facts()
    attempt = run.in_flight[position] = AttemptState(
        run.workflow_id,
        run.ordinal,
        position,
        op.name,
        call,
        1,
        call.options.timeout_s,
        started,
        run=run,
    )
    if run.attempts and position in run.attempts:
        failed = run.attempts[position]
        attempt.attempt, attempt.first_started_us = failed.attempt + 1, failed.first_started_us
    if run.heartbeats and position in run.heartbeats:
        attempt.details = run.heartbeats[position].details
    if run.begun and position in run.begun and run.begun[position].attempt == attempt.attempt:
        attempt.begun = run.begun[position]
    if run.writers and position in run.writers:
        attempt.is_restart = True
    if op.cancel_requested:
        attempt.cancel_requested = True
    core.steps.start(attempt)
    if (attempt.awaits_permit or attempt.pool) and core.crash_guard is not None:
        core.crash_guard.review(run)


def _needs_look_up(op: PendingOp) -> bool:
    """Return whether a step that is cancelled must still find out if it has committed."""
    call = cast("StepCall", op)
    return call.may_have_committed and call.on_cancel == "wait" and call.finish is None


def _cancelled(run: RunState, op: PendingOp) -> OpResult:
    error = StepCancelled(f"step '{op.name}' was cancelled before it ran to its end")
    payload = call_at_level(run.facts().format_level, encode_failure, error)
    return OpResult(op.position, Outcome.FAILURE, payload)


def cancel_attempt(core: Core, attempt: AttemptState) -> None:
    """Ask the executor to stop an attempt. If the attempt then fails, it is not retried."""
    attempt.cancel_requested = True
    core.steps.cancel(attempt)


def release_attempt(core: Core, attempt: AttemptState, *, is_forced: bool) -> None:
    """Stop an attempt whose run has ended. Its `on_cancel` counts unless the end was forced."""
    on_cancel = "wait" if is_forced else attempt.call.on_cancel
    if on_cancel == "abandon":
        core.steps.withdraw([attempt])
    elif on_cancel == "wait" or not attempt.cancel_requested or attempt.pool:
        cancel_attempt(core, attempt)  # A step worker must hear that the run has ended (RP-11).


def is_lost(task: StepTask) -> bool:
    """Return whether an attempt no longer counts: it timed out, or its run or the reign ended."""
    assert type(task) is AttemptState
    return task.run.in_flight.get(task.position) is not task


def is_superseded(task: StepTask) -> bool:
    """Return whether another call has replaced an attempt that is asked to stop.

    The workflow has then not cancelled the step. Either the call of an earlier primary has ended
    first, or this call's items were lost on their way, so that the step is called again.
    """
    assert type(task) is AttemptState
    is_replaced = is_lost(task) and task.run.is_open and task.call.finish is None
    return is_replaced or not task.cancel_requested


def has_moved(task: StepTask) -> bool:
    """Return whether the run of an attempt has left this engine, and has not come back."""
    assert type(task) is AttemptState
    return task.transfer is not None


def fail_attempt(
    core: Core, task: StepTask, error: BaseException, started_us: int, *, is_final: bool
) -> None:
    """Take the error of an attempt whose function started at the group time `started_us`.

    With `is_final` the step must not run again: it was cancelled, or its value cannot be encoded.
    """
    assert type(task) is AttemptState
    if task.is_partial and type(task.transfer) is Forwarded:
        task.transfer = None
    if task.is_transactional:  # Another owner of the run may have committed the step (DB-31).
        task.was_interrupted = True  # The next owner must not get an uncommitted failure either.
        if task.transfer is not None or task.run_again is not None:
            finish_attempt(core, task, None)  # The owner repeats it, and so looks its key up.
            return
    ended = retry_or_fail(core, task, error, started_us, is_final=is_final)
    finish_attempt(core, task, ended)
    failed = task.run.attempts.get(task.position)
    if failed is not None and failed is ended and failed.attempt >= WARNED_ATTEMPT_MIN:
        text = failing_step_text(task, failed, hides_error=core.encryption.encrypts)
        core.diagnose("failing-step", text, task.run, subject=task.name)


def finish_attempt(core: Core, task: StepTask, ended: OpResult | AttemptFailed | None) -> None:
    """Take the end of an attempt: deliver the outcome, schedule a retry, or drop a late result.

    None means that a shutdown or handover stopped it. Nothing is recorded, and it runs again later
    (DR-3).
    """
    assert type(task) is AttemptState
    run, position = task.run, task.position
    if task.finding is not None:  # Its outcome must not count, here or on a new primary (DG-3).
        ended = None
    if task.transfer is not None and type(task.transfer) is Forwarded:
        if task.is_partial:
            task.transfer = None
        elif ended is not None:
            task.transfer.on_result(ended)
            return
    if run.in_flight.get(position) is not task:
        return
    del run.in_flight[position]
    if task.transfer is not None and type(task.transfer) is Relayed:
        task.transfer.on_end(ended)
        return
    if run.closed_status is not None:
        return
    if ended is None:
        if task.finding is not None:
            if run.held is None and not core.draining:
                hold_for_finding(core, run, task.finding)
        elif task.is_transactional and task.run_again is not None and not core.draining:
            task.run_again()
        return
    if task.is_transactional and not task.has_called and run.reset is not None:
        _keep_items(core, task, ended)
    if task.call.finish is not None:
        task.call.finish(core, run, ended)
        return
    if task.was_interrupted or task.writer:  # A deposition may lose its last items (SW-4).
        if run.interrupted is None:
            run.interrupted = set()
        run.interrupted.add((position, task.attempt))
    program = run.program
    if not isinstance(ended, OpResult):
        schedule_retry(core, run, ended)
        if core.crash_guard is not None:
            core.crash_guard.review(run)
    elif program is None or core.draining or program.machine.history is not None:
        record_undelivered(core, run, ended)
    elif position in program.pending:
        if len(ended.payload) >= WEIGHED_BYTES_MIN:
            ended.weight = len(ended.payload)
            core.log.weigh(ended.weight)
        # Free the arguments before the run's turn (SP-6). After a retry, the thread of an earlier
        # attempt might still be about to read them.
        if task.attempt == 1 and ended.outcome is _VALUE:
            task.call.args, task.call.kwargs = (), {}
        run.inbox.append(ended)
        if not run.queued:
            core.queue(run)


def repeat_attempt(core: Core, task: StepTask) -> None:
    """Begin an attempt again that has ended without an outcome, if its step is still wanted."""
    assert type(task) is AttemptState
    run, program = task.run, task.run.program
    if program is None:
        core.queue(run)
    elif program.machine.history is None and task.position in program.pending:
        # In a replay, its end starts the step.
        core.gate.when(run.last_ticket, start_attempt, (core, run, program.pending[task.position]))


def _keep_items(core: Core, task: AttemptState, ended: OpResult | AttemptFailed) -> None:
    if isinstance(ended, OpResult) and ended.outcome is _VALUE:
        note_stored_result(core, task)


def schedule_retry(core: Core, run: RunState, failed: AttemptFailed) -> None:
    """Record a failed attempt, so that a crash keeps the count, and arm the timer of the next."""
    core.append(run, [failed])
    core.wake()
    run.set_failed(failed)
    program = run.program
    if program is None or program.machine.replaying:
        return  # The end of the replay arms the retry. If armed twice, it would run twice (J-10).
    op = program.pending.get(failed.position)
    if op is None or core.draining:
        return
    if op.cancel_requested:
        run.inbox.append(_cancelled(run, op))
        core.queue(run)
    else:
        core.arm_timer(run, failed.position, failed.due_us)
