"""Report the work that the end of a run would cut off."""

from collections.abc import Iterator

from fusee.base.diagnostics.entry import Finding
from fusee.engine.ops import HANDLERS
from fusee.engine.program import OpResult, PendingOp, Program
from fusee.record.kinds import OpKind, Outcome, Status
from fusee.values.failure.brief import describe_failure
lazy from fusee.engine.runs.run_state import RunState

_CHILD_ENDS = ("WorkflowCancelled", "WorkflowTerminated", "WorkflowTimedOut")
"""The errors of a child that has run. Any other without a run's number is a refused start."""


def undelivered(run: RunState, program: Program) -> Iterator[tuple[OpResult, PendingOp]]:
    """Yield the outcomes in the inbox, with their operations."""
    for item in run.inbox:
        if type(item) is OpResult and (op := program.pending.get(item.position)) is not None:
            yield item, op


def report_unfinished(run: RunState, program: Program, status: Status) -> None:
    """Report the steps and tasks that the end cuts off (CT-13). Only a success hides their loss."""
    has_returned = status in (Status.COMPLETED, Status.CONTINUED)
    if ops := [op for op in program.pending.values() if HANDLERS[op.kind].blocks_close(op)]:
        names = ", ".join(f"'{op.name}'" for op in ops)
        text = f"{run.key} ended while steps still ran; abandoned: {names}"
        is_wanted = has_returned and not all(op.cancel_requested for op in ops)
        program.take_finding(Finding("abandoned-steps" if is_wanted else "step-cut-off", text))
    for outcome, op in undelivered(run, program) if has_returned else ():
        if op.kind is OpKind.CHILD and outcome.outcome is Outcome.FAILURE and not outcome.number:
            kind, why = describe_failure(outcome.payload)[:2]
            if not (op.cancel_requested or kind.endswith(_CHILD_ENDS)):
                text = f"{run.key} has ended, and its child '{op.name}' was not started: {why}"
                program.take_finding(Finding("child-not-started", text))
    if program.leaves_tasks and (tasks := program.unfinished_tasks()):
        loses_work = program.is_cancelling_tasks or program.awaits_child()
        code = "unfinished-tasks" if has_returned and loses_work else "cancelled-tasks"
        text = f"{run.key} has ended; its unfinished tasks are cut off: {tasks}"
        program.take_finding(Finding(code, text))
