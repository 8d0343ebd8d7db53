"""Find the waits of a run for a *shared object*: a lock, an event or a future that is not its own.

Only the journal may decide when a run goes on (J-7). Such a wait is still harmless as long as the
run itself ends it, as with a module's semaphore that only one run uses. This module therefore
refuses nothing. docs/internals/loop.md says when the engine holds the run.
"""

from __future__ import annotations

import asyncio
import gc
from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from functools import wraps
from types import AsyncGeneratorType, CoroutineType
from typing import TYPE_CHECKING, Any, cast

from fusee.loop.tasks import OperationFuture
from fusee.loop.workflow_loop import WorkflowLoop

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FrameType

    from fusee.loop.tasks import WorkflowTask

_PRIMITIVES = (asyncio.Lock, asyncio.Event, asyncio.Condition, asyncio.Semaphore, asyncio.Queue)
_ANYIO = "anyio._core._synchronization"
_WAITING_MODULES = ("asyncio.locks", "asyncio.queues", "asyncio.tasks", "fusee.loop.locks", _ANYIO)
_ASYNCGEN_CALLS = ("async_generator_asend", "async_generator_athrow")
_WRONG_LOOP_TEXTS = (
    "is bound to a different event loop",
    "attached to a different loop",
    "belongs to a different loop than the one specified as the loop argument",
)
"""How asyncio's errors end. They have no class of their own."""


def install_ownership() -> None:
    """Have each run note the locks, events and queues that it creates. Call this once."""
    for primitive in _PRIMITIVES:
        _note_instances(primitive)


def _note_instances(primitive: Any) -> None:
    initialize = primitive.__init__

    @wraps(initialize)
    def initialize_and_note(self: object, *args: Any, **kwargs: Any) -> None:
        initialize(self, *args, **kwargs)
        loop = _get_running_loop()
        if isinstance(loop, WorkflowLoop) and loop.runs_workflow_code:
            loop.own_objects[id(self)] = self

    primitive.__init__ = initialize_and_note


def awaited_frames(task: WorkflowTask[Any]) -> Iterator[tuple[object, FrameType]]:
    """Yield each coroutine and generator in which a task waits, outermost first, with its frame."""
    awaited: Any = task.get_coro()
    while True:
        if type(awaited).__name__ in _ASYNCGEN_CALLS:
            awaited = gc.get_referents(awaited)[0]  # No attribute leads to the generator.
        current: Any = awaited
        if type(awaited) is CoroutineType:
            frame, awaited = current.cr_frame, current.cr_await
        elif type(awaited) is AsyncGeneratorType:
            frame, awaited = current.ag_frame, current.ag_await
        else:
            return
        if frame is not None:
            yield current, frame


def woken_task(loop: WorkflowLoop) -> WorkflowTask[Any] | None:
    """Between two turns, return a task whose wait has ended, if there is one."""
    for task in loop.tasks:
        if (leaf := getattr(task, "_fut_waiter", None)) is not None and leaf.done():
            return task
    return None


def task_in_shared_wait(loop: WorkflowLoop) -> WorkflowTask[Any] | None:
    """Return a task that waits for a shared object, if there is one."""
    for task in loop.tasks:
        if isinstance(getattr(task, "_fut_waiter", None), OperationFuture | None):
            continue
        for coroutine, frame in awaited_frames(task):
            # `f_locals` would add references, which decide when async generators are closed.
            if frame.f_globals.get("__name__") in _WAITING_MODULES and any(
                _is_shared(loop, variable) for variable in gc.get_referents(coroutine)
            ):
                return task
    return None


def _is_shared(loop: WorkflowLoop, value: Any) -> bool:
    kind = cast("type[object]", type(value))  # `isinstance` may run the code of a proxy.
    if issubclass(kind, _PRIMITIVES):
        return id(value) not in loop.own_objects
    if issubclass(kind, asyncio.Future):
        return asyncio.Future[Any].get_loop(value) is not loop
    # anyio returns an adapter for an object that is created outside of any loop.
    return kind.__module__ == _ANYIO and kind.__name__.endswith("Adapter")


def wrong_loop_error(error: BaseException) -> BaseException | None:
    """Return the error, or one in its group, with which asyncio has refused a wait of the run."""
    left = [error]
    while left:
        error = left.pop()
        if isinstance(error, BaseExceptionGroup):
            left += reversed(cast("Any", error).exceptions)
        elif (
            type(error) in (RuntimeError, ValueError)
            and not hasattr(error, "__notes__")  # The failure of a step has its traceback there.
            and any(type(text) is str and text.endswith(_WRONG_LOOP_TEXTS) for text in error.args)
        ):
            return error
    return None
