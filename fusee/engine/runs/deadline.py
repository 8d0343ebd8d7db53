"""Handle the control timer of a run: the end of its delay, its deadline, or the end of its grace.

At the deadline the run is cancelled, so that its code can clean up. If it is still open after the
grace period, it is closed without its code (CT-6).
"""

from fusee.engine.commands.terminate import terminate
from fusee.engine.runs.control import (
    TIMEOUT_REASON,
    arm_control_timer,
    notice_deadline,
    queue_cancellation,
)
from fusee.engine.runs.next_start import is_unreadable
from fusee.record.kinds import Status
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState


def control_timer_fired(core: Core, run: RunState) -> None:
    """Act on the control timer of a run, which has become due."""
    assert run.control is not None, "the timer is disarmed when the state is dropped"
    if core.draining:
        return  # The next primary arms the timer again.
    state = run.control.state
    if state.needs_slot:
        if run.held is None:
            core.queue(run)
        elif core.queues is not None:
            core.queues.settle(run, state)
        return
    if state.grace_start_us and 0 < state.limit_us <= core.log.now_us():
        if not is_unreadable(state):  # Otherwise an engine that has the key ends the run.
            terminate(core, run, TIMEOUT_REASON, Status.TIMED_OUT)
        return
    notice_deadline(core, run)
    arm_control_timer(core, run)
    program = run.program
    if program is None:
        if run.held is None:
            core.queue(run)
    elif not program.machine.replaying:
        queue_cancellation(core, run)
