"""Record the outcomes of children and messages in the journal of the run that waits for them."""

from msgspec.structs import replace

from fusee.base.errors import FuseeError, WorkflowCancelled, WorkflowTerminated
from fusee.engine.encryption.policy import check_readable
from fusee.engine.outbox.links import links_of
from fusee.engine.program import OpResult
from fusee.engine.runs.control import timed_out
from fusee.record.kinds import AnyRecord, ChildEnded, Completed, Outcome, Status
from fusee.values.failure.encode import encode_failure
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import FinishedRun, RunState
lazy from fusee.journal.links import LinkKey


def arrived(core: Core, outcome: Completed) -> Completed:
    """Return an outcome with this engine's time: another worker may have built it."""
    now_us = core.log.recent_us
    return outcome if outcome.at_us == now_us else replace(outcome, at_us=now_us)


def refusal(core: Core, position: int, error: FuseeError) -> Completed:
    """Return the outcome of an operation that fails with an error of the engine."""
    return Completed(position, Outcome.FAILURE, core.log.recent_us, encode_failure(error), False)


def result_of(core: Core, position: int, child: RunState | FinishedRun) -> Completed:
    """Return the outcome that the end of a run gives an operation that waits for it.

    The engine copies a value or a failure without reading it. If a failure is the child's own,
    `Completed.number` is the child's ordinal.
    """
    closed, now_us = child.closed(), core.log.recent_us
    check_readable(child, [closed])
    key = f"{child.workflow_id}/{child.ordinal}"
    why = f": {closed.reason}" if closed.reason else ""
    match Status(closed.status):
        case Status.COMPLETED:
            return Completed(position, Outcome.VALUE, now_us, closed.payload, False)
        case Status.FAILED:
            return Completed(
                position, Outcome.FAILURE, now_us, closed.payload, False, child.ordinal
            )
        case Status.CANCELLED:
            error: FuseeError = WorkflowCancelled(f"run {key} was cancelled{why}", closed.reason)
        case Status.TERMINATED:
            error = WorkflowTerminated(f"run {key} was terminated{why}", closed.reason)
        case Status.TIMED_OUT:
            error = timed_out(key, closed)
        case status:
            raise AssertionError(f"run {key} has no result: it is {status.name}")
    return refusal(core, position, error)


def end_link(core: Core, run: RunState, key: LinkKey, outcome: Completed) -> None:
    """Record the end of a child. An inherited child has no operation that takes its outcome."""
    if links_of(run).awaited.get(key[1]) == key:
        record_in(core, run, arrived(core, outcome))
    else:
        record_in(core, run, ChildEnded(*key, core.log.recent_us))


def record_in(core: Core, run: RunState, record: AnyRecord) -> None:
    """Append a record to an open run between its turns."""
    links_of(run)  # Read the journal first, so that the record is not added twice.
    core.append(run, [record])
    note_recorded(core, run, record)


def note_recorded(core: Core, run: RunState, record: AnyRecord) -> None:
    """Update the links of a run with an appended record, and let its code receive an outcome."""
    assert run.links is not None, "the links were read before the record was appended"
    run.links.add((record,))
    if core.meter is not None and type(record) is Completed:
        core.meter.note_not_step(run, record.position)
    if run.program is not None:
        if type(record) is Completed:
            outcome = Outcome(record.outcome)
            run.inbox.append(
                OpResult(
                    record.position, outcome, record.payload, number=record.number, recorded=True
                )
            )
            core.queue(run)
    elif run.held is None:
        core.queue(run)  # Any record unparks the run, and only a loaded run can park again.
