"""Find out, from another thread, whose code the application's loop is executing.

The engine marks no step for this, so that a step costs nothing more. The answer comes from the
stack of the loop's thread, and from the context variables of its current task.
"""

import asyncio
from contextvars import Context
from types import FrameType
from typing import NamedTuple

from fusee.executor.attempt import Attempt
from fusee.executor.eager_task import RESUME_CODE
from fusee.executor.runner import StepRunner
from fusee.io.host.frames import frame_of
from fusee.sdk.current import CURRENT
from fusee.sdk.source import callback_site, innermost_site, turn_stack
lazy from fusee.engine.turns.turn_monitor import TurnMonitor

_BEGIN_CODE = StepRunner._begin_async.__code__  # pyright: ignore[reportPrivateUsage]


class Blocker(NamedTuple):
    """The code that occupies a loop."""

    work: object
    """Equal in two samples if they saw the same attempt or turn; None for code of no run."""
    workflow_id: str
    ordinal: int
    text: str
    """What runs and where, such as "step 'charge' at shop.py:41 in charge"."""
    stack: str


def find_blocker(
    watch: TurnMonitor, runner: StepRunner, loop: asyncio.AbstractEventLoop, thread_id: int
) -> Blocker:
    """Return what the thread of an engine's loop is executing."""
    frame = frame_of(thread_id)
    where, stack = callback_site(frame)
    if not where:
        where, stack = innermost_site(frame), turn_stack(frame)
    at = f" at {where}" if where else ""
    number, run = watch.number, watch.run
    attempt = _attempt_on_stack(frame)
    if attempt is None and run is not None:
        return Blocker(number, run.workflow_id, run.ordinal, f"the workflow's code{at}", stack)
    if (attempt := attempt or _attempt_of_task(runner, loop)) is not None:
        task = attempt.task
        return Blocker(attempt, task.workflow_id, task.ordinal, f"step '{task.name}'{at}", stack)
    return Blocker(None, "", 0, f"code outside any run{at}", stack)


def _attempt_on_stack(frame: FrameType | None) -> Attempt | None:
    """Return the attempt whose own coroutine is running."""
    while frame is not None:
        if frame.f_code is _BEGIN_CODE:
            attempt: Attempt | None = frame.f_locals.get("attempt")
            return attempt
        if frame.f_code is RESUME_CODE:
            return _attempt_in(frame.f_locals.get("context"))
        frame = frame.f_back
    return None


def _attempt_of_task(runner: StepRunner, loop: asyncio.AbstractEventLoop) -> Attempt | None:
    """Return the attempt that has created the current task, unless its function has ended."""
    task = asyncio.current_task(loop)
    attempt = None if task is None else _attempt_in(task.get_context())
    return attempt if attempt is not None and attempt.task in runner.in_flight else None


def _attempt_in(variables: object) -> Attempt | None:
    current = variables.get(CURRENT) if isinstance(variables, Context) else None
    return current if isinstance(current, Attempt) else None
