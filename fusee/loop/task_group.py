"""Entering and leaving a `TaskGroup` in a run, with the behaviour of the run's version of asyncio.

The versions differ when an outside cancellation meets a child's error:

    3.11, 3.12    the errors are raised and the cancellation is lost
    from 3.13     the errors are raised, and the parent is cancelled again at its next await
    from 3.15     also, `aclose()` of a generator that yields inside a group raises no error group

In the cleanup code of a cancelled run, a group ignores the requests to cancel its parent that came
before it was entered. Otherwise a child's error would repeat the run's cancellation, and so
interrupt the rest of the cleanup (CT-10).

All other methods of the group behave alike on the supported versions, and stay asyncio's.
"""

from asyncio import CancelledError, TaskGroup
from typing import Any

lazy from fusee.loop.workflow_loop import WorkflowLoop

_enter: Any = TaskGroup.__aenter__
"""asyncio's own method. This module is imported before that is replaced."""


async def enter_group(loop: WorkflowLoop, group: Any) -> Any:
    """Implement `TaskGroup.__aenter__`."""
    await _enter(group)
    if loop.is_run_cancelled:
        group._fusee_earlier_requests = group._parent_task.cancelling()
    return group


async def exit_group(
    loop: WorkflowLoop, group: Any, _type: object, raised: BaseException | None, _traceback: object
) -> bool:
    """Implement `TaskGroup.__aexit__`. `raised` is the error of the group's body, if any."""
    version = loop.semantics.asyncio_version
    keeps_cancellation = version >= (3, 13)
    is_cancelled = (
        isinstance(raised, CancelledError) if keeps_cancellation else type(raised) is CancelledError
    )
    cancellation = raised if is_cancelled else None
    errors: list[BaseException] = group._errors
    interruption: CancelledError | None = None
    try:
        group._exiting = True
        if raised is not None and group._is_base_error(raised) and group._base_error is None:
            group._base_error = raised
        if not keeps_cancellation and _withdraw_own_cancellation(group):
            cancellation = None
        if raised is not None and not group._aborting:
            group._abort()

        while group._tasks:
            group._on_completed_fut = loop.create_future()
            try:
                await group._on_completed_fut
            except CancelledError as error:
                interruption = error
                if not group._aborting:
                    cancellation = error
                    group._abort()
            group._on_completed_fut = None

        if group._base_error is not None:
            raise group._base_error
        if keeps_cancellation and group._parent_cancel_requested:
            # Without errors, this is the case only after `TaskGroup.cancel()`, which 3.15 added.
            is_own = _withdraw_own_cancellation(group)
            cancellation = None if is_own else cancellation or interruption
        if raised is not None and not is_cancelled:
            errors.append(raised)
        if errors:
            if keeps_cancellation and group._parent_task.cancelling() > _earlier_requests(group):
                group._parent_task.uncancel()
                group._parent_task.cancel()
            if version >= (3, 15) and isinstance(raised, GeneratorExit) and len(errors) == 1:
                return False
            raise BaseExceptionGroup("unhandled errors in a TaskGroup", errors) from None
        if cancellation is not None:
            raise cancellation
        return is_cancelled
    finally:
        # An error's traceback refers to this frame and to the group: leave no reference cycle.
        del raised, cancellation, interruption, errors
        if not group._tasks:
            group._errors = group._base_error = group._parent_task = None


def _withdraw_own_cancellation(group: Any) -> bool:
    """Undo the group's request to cancel its parent; return whether it was the only request."""
    if not group._parent_cancel_requested:
        return False
    return bool(group._parent_task.uncancel() <= _earlier_requests(group))


def _earlier_requests(group: Any) -> int:
    """Return how many requests to cancel its parent the group ignores."""
    return getattr(group, "_fusee_earlier_requests", 0)
