"""Apply a run's control state to its code: cancellation, pause, delayed start and deadline.

A paused, delayed or queued run is *suspended*. Its code is not in memory, so it takes no turn and
starts no step, and the paths of other runs need no check for that (CT-4). One timer, at
`CONTROL_POSITION`, stands for the end of the delay, the deadline and the end of the grace period.

`fusee.engine.commands` has the requests that change the state.
"""

import msgspec
from msgspec.structs import replace

from fusee.base.durations import LATEST_US
from fusee.base.errors import WorkflowTimedOut
from fusee.engine.program import OpResult, Program, Requeue, RunOutcome
from fusee.engine.runs.run_state import RunControl, RunState, records_of
from fusee.engine.timers import CONTROL_POSITION, PARKED_POSITION
from fusee.journal.control import ControlState, read_control
from fusee.record.group import ONE_RECORD
from fusee.record.kinds import (
    CANCEL_POSITION,
    Action,
    AnyRecord,
    Closed,
    Controlled,
    Outcome,
    Queued,
    QueueStage,
    Status,
)
lazy from fusee.engine.core import Core
lazy from fusee.journal.history import History

TIMEOUT_REASON = "the run reached its time limit"
QUEUE_TIMEOUT_REASON = "the run got no slot of its queue within its queue_timeout"


def timed_out(key: str, closed: Closed) -> WorkflowTimedOut:
    """Return the error for those who await a run that has ended as timed out."""
    why = f": {closed.reason}" if closed.reason == QUEUE_TIMEOUT_REASON else ""
    return WorkflowTimedOut(f"run {key} reached its time limit{why}")


def state_of(run: RunState) -> ControlState:
    """Return the control state of a run. Changing the result has no effect on the run."""
    if run.control is not None:
        return replace(run.control.state)
    if run.program is not None:
        return ControlState()  # Loading the run would have found its records.
    if run.decoder is not None and (history := run.decoder.current()) is not None:
        return replace(history.control or ControlState())
    try:
        return read_control(records_of(run))
    except msgspec.MsgspecError, UnicodeDecodeError:
        return ControlState()  # A damaged journal must not stop the engine.


def is_suspended(core: Core, run: RunState) -> bool:
    """Return whether a run is paused, lacks its slot, or its delay has not ended."""
    return state_of(run).is_suspended(core.log.now_us())


def note_appended(core: Core, run: RunState, record: Controlled) -> None:
    """Update the run's state in memory after a `Controlled` record was appended."""
    if run.control is not None:
        run.control.state.apply(record)
    elif run.program is not None:
        run.control = RunControl(ControlState())
        run.control.state.apply(record)
    if run.in_flight and record.action != Action.RESUME:
        _withdraw_attempts(core, run)
    core.wake()


def _withdraw_attempts(core: Core, run: RunState) -> None:
    """Take back the attempts that wait in the executor, so that the request can stop them."""
    program = run.program
    pending = {} if program is None or program.machine.replaying else program.pending
    for task in core.steps.withdraw(run.in_flight.values()):
        del run.in_flight[task.position]
        # If the code is not live, the end of its replay starts the step again.
        if task.position in pending:
            core.starting.append((core, run, pending[task.position]))


# ---------------------------------------------------------------- the timer


def arm_control_timer(core: Core, run: RunState) -> None:
    """Arm the timer for the next change that time makes to the control state, if there is one."""
    assert run.control is not None
    state = run.control.state
    due_us = state.limit_us
    # A run that has still to join its queue needs the timer even if its delay has just ended.
    must_join = state.needs_slot and not state.is_waiting and core.queues is not None
    if not state.is_paused and (must_join or state.start_us > core.log.recent_us):
        due_us = state.start_us  # The deadline is later.
    if due_us:
        core.arm_timer(run, CONTROL_POSITION, due_us)


def notice_deadline(core: Core, run: RunState) -> None:
    """If the deadline has passed, record a cancellation and begin the grace period (CT-6)."""
    assert run.control is not None
    state, now_us = run.control.state, core.log.now_us()
    if not state.grace_start_us and 0 < state.options.deadline_us <= now_us:
        record = Controlled(Action.TIME_OUT, now_us, TIMEOUT_REASON)
        core.append(run, [record])
        note_appended(core, run, record)


# ---------------------------------------------------------------- loading


def may_load(core: Core, run: RunState) -> bool:
    """Return whether to load the code of an open run that has a control state; arm its timer.

    A paused run is loaded only to answer queries.
    """
    assert run.control is not None
    if run.control.state.needs_slot and core.queues is not None:
        core.queues.settle(run, run.control.state)
        if not run.is_open:
            return False
    notice_deadline(core, run)
    state, now_us = run.control.state, core.log.now_us()
    if state.is_suspended(now_us) and not run.queries:
        stay_suspended(core, run)
        return False
    if state.grace_start_us and state.is_cancel_pending and not state.is_paused:
        # The code has had no chance to clean up yet, however long ago the deadline was noticed.
        state.grace_start_us = now_us
    arm_control_timer(core, run)
    return True


def early_cancellation(run: RunState, history: History) -> Controlled | None:
    """Return the cancellation of a run whose journal has no turn, if that may end it (CT-16)."""
    state = history.control
    if state is None or state.cancel is None or state.is_paused or run.viewing:
        return None
    if run.continues is not None and run.reset is None:
        return None  # Its chain may have work to undo.
    # A handler may take a signal in the first turn, so its calls would prove nothing.
    return state.cancel if not history.signals or is_within_delay(run, state.cancel) else None


def is_within_delay(run: RunState, cancel: Controlled) -> bool:
    """Return whether a cancellation has come before the time at which the code was to begin."""
    assert run.control is not None
    return cancel.at_us < run.control.state.options.start_us


def keep_deadline(core: Core, run: RunState, control: RunControl | None) -> None:
    """Arm the timer of a run that has just been held. `control` is its state before that."""
    if control is None and run.groups[0][0] != ONE_RECORD:
        # The run may have been held before its history was read.
        state = state_of(run)
        control = RunControl(state) if state.limit_us else None
    if control is not None:
        run.control = control
        arm_control_timer(core, run)


def stay_suspended(core: Core, run: RunState) -> None:
    """Arm the timer of a suspended run whose code is not in memory."""
    if not run.is_parked:
        arm_control_timer(core, run)
        return
    # Nothing was recorded since it was parked, so it may leave memory again at any time.
    run.control = None
    if due_us := run.parked().due_us:
        core.arm_timer(run, PARKED_POSITION, due_us)


# ---------------------------------------------------------------- delivering a cancellation


def queue_cancellation(core: Core, run: RunState) -> None:
    """Put a pending cancellation into the inbox of a live run, behind what has arrived (CT-2)."""
    control = run.control
    assert control is not None
    if control.state.is_cancel_pending and control.waiting_steps is None:
        control.waiting_steps = []
        run.inbox.append(OpResult(CANCEL_POSITION, Outcome.VALUE, recorded=True))
        core.queue(run)


def take_cancellation(core: Core, run: RunState, program: Program) -> bool:
    """Return whether the code receives the cancellation that has just left the inbox.

    Code that has ended does not. Code that continues as a new run leaves it to that run (CT-7).
    """
    control = run.control
    assert control is not None
    assert control.waiting_steps is not None, "the cancellation was queued"
    # These steps start after this turn, unless the code cancels them in it.
    core.starting.extend((core, run, op) for op in control.waiting_steps)
    control.waiting_steps = None
    if program.ending is not None or program.continued_at is not None:
        return False
    control.state.note_delivery(program.machine.now_us)
    arm_control_timer(core, run)
    return True


# ---------------------------------------------------------------- ending


def final_outcome(run: RunState, ending: RunOutcome) -> RunOutcome:
    """Return how a run ends whose code has ended with `ending`."""
    assert run.control is not None
    state = run.control.state
    if state.cancel is None:
        return ending
    if ending.status is Status.CANCELLED and state.cancel.action == Action.TIME_OUT:
        return replace(ending, status=Status.TIMED_OUT)
    if ending.status is Status.CONTINUED and state.grace_start_us:
        # One successor may receive the cancellation. More would let the chain outlive its limit.
        is_successor = run.facts().at_us >= state.options.deadline_us
        if state.is_cancel_delivered or is_successor:
            return replace(ending, status=Status.TIMED_OUT, next_start=None)
    return ending


def with_reason(run: RunState, closed: Closed) -> Closed:
    """Return the record that ends a run, with the reason of its cancellation if that ended it."""
    assert run.control is not None
    cancel = run.control.state.cancel
    if closed.status == Status.TIMED_OUT:
        is_of_queue = cancel is not None and cancel.reason == QUEUE_TIMEOUT_REASON
        return replace(closed, reason=QUEUE_TIMEOUT_REASON if is_of_queue else TIMEOUT_REASON)
    if closed.status == Status.CANCELLED and cancel is not None:
        return replace(closed, reason=cancel.reason)
    return closed


def inherited_records(run: RunState, now_us: int, requeue: Requeue | None) -> list[AnyRecord]:
    """Return the records that pass on the options, the slot and the pending requests (CT-7)."""
    state = state_of(run)
    records: list[AnyRecord] = []
    start_us = min(now_us + requeue.delay_us, LATEST_US) if requeue and requeue.delay_us else 0
    if start_us or state.options.deadline_us or state.options.memo or state.options.ancestor_slots:
        records.append(replace(state.options, at_us=now_us, start_us=start_us))
    if requeue is not None:
        records.append(Queued(now_us, QueueStage.OUTSIDE, requeue.queue))
    elif state.queued is not None:
        records += state.kept_slot(now_us)
    if state.next_start is not None:
        records.append(replace(state.next_start, at_us=now_us))
    if state.cancel is not None and state.is_cancel_pending:
        records.append(replace(state.cancel, at_us=now_us))
    return records
