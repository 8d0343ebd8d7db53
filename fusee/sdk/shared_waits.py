"""Tell the user where a run waits for an object of another run or loop."""

from traceback import walk_tb
from typing import Any

from fusee.base.errors import NonDeterminism
from fusee.engine.program import SHARED_OBJECT_HINT
from fusee.loop.refusals import REFUSAL, wrong_loop_error
from fusee.loop.shared_objects import awaited_frames, task_in_shared_wait, woken_task
from fusee.sdk.source import application_site
lazy from fusee.journal.machine import Machine
lazy from fusee.loop.workflow_loop import WorkflowLoop


def shared_wait_site(loop: WorkflowLoop) -> str | None:
    """Return where a task waits for a shared object ("" if unknown), or None if none does."""
    task = (woken_task(loop) if loop.ready else None) or task_in_shared_wait(loop)
    if task is None:
        return None
    return application_site((frame, frame.f_lineno) for _, frame in awaited_frames(task))


def hold_for_refusals(errors: list[dict[str, Any]], machine: Machine) -> list[dict[str, Any]]:
    """Hold the run if a refused wait has ended any of its tasks. Return the loop's other errors."""
    # An older run may have gone on without that task, and its replay must do the same.
    if not machine.replaying or machine.rules.refuses_shared_waits:
        for entry in errors:
            if REFUSAL in entry:
                machine.mismatch = machine.mismatch or refused_wait(entry[REFUSAL], machine)
    return [entry for entry in errors if REFUSAL not in entry]


def refused_wait(error: BaseException, machine: Machine) -> NonDeterminism | None:
    """Return the error that holds a run, if its code has failed at a wait for a shared object."""
    if machine.history is not None and machine.history.closed is not None:
        return None  # A run that has failed in this way still answers queries.
    refusal = wrong_loop_error(error)
    if refusal is None:
        return None
    facts, source = machine.facts, application_site(walk_tb(refusal.__traceback__))
    # asyncio's own text is left out, because it shows the items of a queue.
    return NonDeterminism(
        "the code waits for an object that belongs to another run or event loop\n"
        f"  run {facts.label}, position {machine.position}{f', at {source}' if source else ''}\n"
        "  held: each run has its own event loop, and so does each replay\n"
        f"  hint: {SHARED_OBJECT_HINT}",
        machine.position,
        source=source,
    )
