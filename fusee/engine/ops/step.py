"""Operations: how they start, and how what they bring reaches their run.

Every effectful step passes the gate with the ticket of its own scheduled record, so no
function ever runs without a durable trace of its intent (rule ST-1). Read-only steps start
at once. What arrives is handed to the code in a turn; what arrives while the code is not
there (held, not loaded, draining) is recorded as completed and handed over later.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import StepCancelled
from fusee.base.format_levels import call_at_level
from fusee.base.limits import WEIGHED_BYTES_MIN
from fusee.engine.inbox import forget_arrived, has_arrived, record_unseen
from fusee.engine.ops.handler import OpHandler
from fusee.engine.program import OpResult
from fusee.record.failure.encode import encode_failure
from fusee.record.kinds import AttemptFailed, Outcome

if TYPE_CHECKING:
    from fusee.base.ids import Ticket
    from fusee.engine.core import Core
    from fusee.engine.program import PendingOp
    from fusee.engine.run_state import RunState


class StepHandler(OpHandler):
    """A step runs its function, once for each attempt."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Start the next attempt when it is allowed to, and never inside the current turn."""
        if op.position in run.in_flight:
            return  # An attempt from before the run was unloaded still runs, and its result counts.
        if op.position in run.attempts:
            core.arm_timer(run, op.position, run.attempts[op.position].due_us)
        elif ticket > core.gate.committed and not op.read_only:
            core.gate.when(ticket, start_attempt, (core, run, op))
        else:
            core.starting.append((core, run, op))

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Start a retry, once the record of the failed attempt is committed."""
        core.gate.when(run.last_ticket, start_attempt, (core, run, op))

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Ask a running attempt to stop. If none runs, fail the step with `StepCancelled`."""
        core.disarm_timer(run, op.position)
        token = run.in_flight.get(op.position)
        if token is not None:
            core.steps.cancel(token)
            return
        program = run.program
        if program is None:
            return
        if program.pending.get(op.position) is not op:
            forget_arrived(core, run, op.position)
            return
        if has_arrived(run, op.position):
            return
        # Behind its gate, or between two attempts: its function never runs again.
        run.inbox.append(_cancelled(run, op))
        core.queue(run)

    def blocks_close(self, op: PendingOp) -> bool:
        """Return whether the step has effects, whose outcome the journal should record."""
        return not op.read_only

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return whether the step only waits for the delay before its next attempt."""
        return op.position in run.timers


def start_attempt(step: tuple[Core, RunState, PendingOp]) -> None:
    """Run a step function now: everything before it is committed, or it is read-only."""
    core, run, op = step
    program = run.program
    if (
        core.draining
        or program is None
        or op.cancel_requested
        or program.pending.get(op.position) is not op
        or op.position in run.in_flight
    ):
        return
    failed = run.attempts.get(op.position) if run.attempts else None
    if failed is None:
        core.steps.start(run, op, 1, 0)
    else:
        core.steps.start(run, op, failed.attempt + 1, failed.first_started_us)


def _cancelled(run: RunState, op: PendingOp) -> OpResult:
    error = StepCancelled(f"step '{op.name}' was cancelled before it ran to its end")
    payload = call_at_level(run.facts().format_level, encode_failure, error)
    return OpResult(op.position, Outcome.FAILURE, payload)


def step_done(core: Core, run: RunState, token: object, arrival: OpResult) -> None:
    """An attempt brought the step's outcome. A late result of a lost attempt is dropped."""
    if run.in_flight.get(arrival.position) is not token:
        return
    del run.in_flight[arrival.position]
    if run.closed_status is not None:
        return
    program = run.program
    if program is None or core.draining or program.machine.history is not None:
        record_unseen(core, run, arrival)
    elif arrival.position in program.pending:
        if len(arrival.payload) >= WEIGHED_BYTES_MIN:
            arrival.weight = len(arrival.payload)
            core.log.weigh(arrival.weight)
        run.inbox.append(arrival)
        if not run.queued:
            core.queue(run)


def step_failed(core: Core, run: RunState, token: object, failed: AttemptFailed) -> None:
    """An attempt failed and another one is due: journal that, so no crash resets the count."""
    if run.in_flight.get(failed.position) is not token:
        return
    del run.in_flight[failed.position]
    if not run.is_open:
        return
    core.append(run, [failed])
    core.wake()
    run.attempts[failed.position] = failed
    program = run.program
    if program is None or program.machine.replaying:
        return  # The end of its replay arms the retry. Armed twice, it would run twice (J-10).
    op = program.pending.get(failed.position)
    if op is None or core.draining:
        return
    if op.cancel_requested:
        run.inbox.append(_cancelled(run, op))
        core.queue(run)
    else:
        core.arm_timer(run, failed.position, failed.due_us)


def step_lost(run: RunState, token: object, position: int) -> None:
    """An attempt was cut off by shutdown: nothing is recorded, it runs again after a restart."""
    if run.in_flight.get(position) is token:
        del run.in_flight[position]
