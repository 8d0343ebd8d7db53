"""Wait for stragglers: step functions that run on an earlier owner of the run's shard (SV-20).

Each has an attempt in `RunState.in_flight`, like any other. So the engine starts no second copy,
does not park the run, and lets a cancellation wait for the function as its `on_cancel` says. The
attempt ends when its outcome arrives (`outcome_transfer.accept`), or when it is dropped.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import cast

from fusee.engine.ops.completion import finish_start
from fusee.engine.runs.lifecycle import reload
from fusee.engine.runs.run_state import AttemptState, Awaited, RunState
from fusee.engine.steps.outcome_transfer import pending_attempts
lazy from fusee.engine.core import Core
lazy from fusee.engine.steps.step_options import OnCancel
lazy from fusee.engine.steps.step_task import StepCall


@dataclass(frozen=True, slots=True)
class _StragglerCall:
    """The part of a `StepCall` that the engine reads of an attempt that has begun."""

    on_cancel: OnCancel
    finish: Callable[..., None] | None


def await_straggler(run: RunState, position: int, attempt: int, on_cancel: OnCancel) -> None:
    """Make a run whose code is not loaded wait for an attempt, if its journal still does."""
    if not run.is_open or position in run.in_flight:
        return
    step = pending_attempts(run, [position]).get(position)
    pending = step or pending_attempts(run, [position], with_completions=True).get(position)
    if pending is not None and pending.attempt == attempt:
        call = cast("StepCall", _StragglerCall(on_cancel, None if step else finish_start))
        run.in_flight[position] = AttemptState(
            run.workflow_id,
            run.ordinal,
            position,
            "",
            call,
            attempt,
            None,
            run.facts(),
            run=run,
            transfer=Awaited(),
        )


def drop_straggler(core: Core, run: RunState, position: int, attempt: int) -> None:
    """Stop waiting for a straggler that has sent no outcome. The step then runs here."""
    task = run.in_flight.get(position)
    if task is None or type(task.transfer) is not Awaited or task.attempt != attempt:
        return
    del run.in_flight[position]
    run_again(core, run, position)


def run_again(core: Core, run: RunState, position: int) -> None:
    """Repeat the attempt of a step that has ended without an outcome."""
    program = run.program
    if program is None:
        if run.held is None:
            core.queue(run)
    elif not program.machine.replaying and position in program.pending:
        reload(core, run)  # The end of the replay starts the step, or cancels it.
