"""Request the cancellation of a run (CT-1).

The request is a record, and needs no code. The code receives it as `CancelledError` in a later
turn; a held or paused run keeps it until its code runs again. To request
it under the same ticket as other records:

    part = begin_cancel(core, run, reason)
    if part is not None:
        core.append_together([part, other_part])
        finish_cancel(core, run)
"""

from fusee.engine.runs.control import note_appended, queue_cancellation, state_of
from fusee.record.kinds import Action, Controlled
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.turns.turn_split import Part


def cancel(core: Core, run: RunState, reason: str, request_id: bytes = b"", by: str = "") -> Ticket:
    """Request that an open run be cancelled, unless that was requested before.

    The request is durable when the returned ticket commits.
    """
    part = begin_cancel(core, run, reason, request_id, by)
    if part is not None:
        core.append(*part)
        finish_cancel(core, run)
    return run.last_ticket


def begin_cancel(
    core: Core, run: RunState, reason: str, request_id: bytes = b"", by: str = ""
) -> Part | None:
    """Return the group that requests the cancellation, or None if it was requested before.

    The caller must append the group and call `finish_cancel` before any turn runs.
    """
    assert run.is_open, "only an open run can be cancelled"
    if state_of(run).cancel is not None:
        return None
    return run, [Controlled(Action.CANCEL, core.log.now_us(), reason, request_id, by)], 0


def finish_cancel(core: Core, run: RunState) -> None:
    """Arrange that the code receives the cancellation, whose group is the run's last one."""
    record = run.turn(-1)[-1]
    assert isinstance(record, Controlled), "the group from `begin_cancel` was appended last"
    note_appended(core, run, record)
    program = run.program
    if program is None:
        if run.held is None:
            core.queue(run)
    elif not program.machine.replaying:  # Otherwise the end of the replay queues it.
        queue_cancellation(core, run)
