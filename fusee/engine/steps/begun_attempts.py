"""Record the begin of each attempt of an at-most-once step.

The function is called only after that record is committed. An engine that finds the record without
an outcome fails the attempt instead of calling the function again (AO-1).
"""

from fusee.base.errors import StepInterrupted
from fusee.engine.runs.run_state import AttemptState
from fusee.record.kinds import AttemptBegun
lazy from fusee.engine.core import Core
lazy from fusee.engine.steps.step_task import StepTask


def record_begin(core: Core, task: StepTask, token: str = "") -> bool:
    """Append the begin of an attempt. Return False if its run can no longer record it."""
    record = AttemptBegun(task.position, task.attempt, core.log.now_us(), token)
    if _append(core, task, record):
        task.begun = record
        return True
    return False


def withdraw_begin(core: Core, task: StepTask, token: str = "") -> None:
    """Record that the call with this token has certainly not reached the function (AO-3)."""
    is_recorded = task.begun is not None and task.begun.token == token
    if is_recorded and _append(core, task, AttemptBegun(task.position, 0, core.log.now_us())):
        task.begun = None


def _append(core: Core, task: StepTask, record: AttemptBegun) -> bool:
    assert type(task) is AttemptState
    run = task.run
    is_current = run.in_flight.get(task.position) is task and task.transfer is None
    if not (is_current and run.is_open) or core.gate.shut:
        return False
    if run.begun is None:
        run.begun = {}
    run.begun[task.position] = record
    core.append(run, [record])
    core.wake()
    return True


def interruption_of(task: StepTask) -> StepInterrupted:
    """Return the error of an attempt that has begun, and has no outcome."""
    return StepInterrupted(
        f"attempt {task.attempt} of step '{task.name}' was interrupted, and may or may not have had"
        " its effect; it runs at most once, so it is not called again"
    )
