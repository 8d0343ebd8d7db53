"""Find the waits of a run for a *shared object*: a lock, an event or a future that is not its own.

Only the journal may decide when a run goes on (J-7). Such a wait is still harmless as long as the
run itself ends it, as with a module's semaphore that only one run uses. This module therefore
refuses nothing. docs/internals/loop.md says when the engine holds the run.
"""

import asyncio
import gc
from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from collections.abc import Callable, Iterator
from functools import wraps
from types import AsyncGeneratorType, CoroutineType, FrameType
from typing import Any, cast

from fusee.loop.as_completed import AsCompleted
from fusee.loop.escapes import has_escaped
from fusee.loop.ordered_set import OrderedSet
from fusee.loop.shield import shielded_by
from fusee.loop.tasks import OperationFuture, WorkflowFuture, WorkflowTask
from fusee.loop.workflow_loop import WorkflowLoop

_PRIMITIVES = (asyncio.Lock, asyncio.Event, asyncio.Condition, asyncio.Semaphore, asyncio.Queue)
_ANYIO = "anyio._core._synchronization"
_PRIMITIVE_MODULES = ("asyncio.locks", "asyncio.queues", "fusee.loop.locks")
_WAITING_MODULES = (*_PRIMITIVE_MODULES, "asyncio.tasks", _ANYIO)
_ASYNCGEN_CALLS = ("async_generator_asend", "async_generator_athrow")
_LIBRARIES = ("asyncio.", "anyio.", "fusee.")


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


def may_be_woken_from_outside(
    loop: WorkflowLoop, is_application: Callable[[FrameType], bool]
) -> bool:
    """Return whether a task waits for an object that is not the run's, or that it has given out.

    Only the application's own waits count for the latter. A library may keep its internal events in
    registries and context variables, without ever setting them from outside.
    """
    if task_in_shared_wait(loop) is not None:
        return True
    # Whatever reaches a lock, an event or a queue also reaches the futures of its waiters.
    awaited = {id(_leaf(task)) for task in loop.tasks if _waits_for_object(task, is_application)}
    awaited.update(key for task in loop.tasks for key in _wrapped_futures(task, is_application))
    return bool(awaited) and has_escaped(loop, awaited)


def _leaf(task: WorkflowTask[Any]) -> object:
    return getattr(task, "_fut_waiter", None)


def _waits_for_object(task: WorkflowTask[Any], is_application: Callable[[FrameType], bool]) -> bool:
    """Return whether a task waits for a lock, an event, a queue or a future of the user's code."""
    if type(_leaf(task)) is not WorkflowFuture or not (frames := list(awaited_frames(task))):
        return False
    if not _waits_in_application(task, is_application):
        return False
    _, frame = frames[-1]
    module, is_wait_for = str(frame.f_globals.get("__name__")), "wait_for" in frame.f_code.co_name
    return is_wait_for or module in _PRIMITIVE_MODULES or not module.startswith(_LIBRARIES)


def _waits_in_application(
    task: WorkflowTask[Any], is_application: Callable[[FrameType], bool]
) -> bool:
    frames = awaited_frames(task)
    callers = [f for _, f in frames if not str(f.f_globals.get("__name__")).startswith(_LIBRARIES)]
    return bool(callers) and is_application(callers[-1])


def _wrapped_futures(
    task: WorkflowTask[Any], is_application: Callable[[FrameType], bool]
) -> list[int]:
    """Return the IDs of the plain futures behind `gather`, `wait`, `shield` or `as_completed`."""
    if isinstance(leaf := _leaf(task), OperationFuture | None):
        return []
    left = _inner_futures(leaf)
    for coroutine, frame in awaited_frames(task):
        if frame.f_code is asyncio.wait.__code__:
            for variable in gc.get_referents(coroutine):
                if type(variable) is OrderedSet:
                    left += cast("OrderedSet[object]", variable)
        elif frame.f_globals.get("__name__") == AsCompleted.__module__:
            for variable in gc.get_referents(coroutine):
                if type(variable) is AsCompleted:
                    left += variable.running
    found: list[int] = []
    while left:
        future: Any = left.pop()
        if inner := _inner_futures(future):
            left += inner
        elif not future.done() and type(future) is WorkflowFuture:
            found.append(id(cast("object", future)))
    return found if found and _waits_in_application(task, is_application) else []


def _inner_futures(future: object) -> list[object]:
    """Return what the future of a `gather` or a `shield` waits for."""
    return [*getattr(future, "_children", ()), *shielded_by(future)]


def _is_shared(loop: WorkflowLoop, value: Any) -> bool:
    kind = cast("type[object]", type(value))  # `isinstance` may run the code of a proxy.
    if issubclass(kind, _PRIMITIVES):
        return id(value) not in loop.own_objects
    if issubclass(kind, asyncio.Future):
        return asyncio.Future[Any].get_loop(value) is not loop
    # anyio returns an adapter for an object that is created outside of any loop.
    return kind.__module__ == _ANYIO and kind.__name__.endswith("Adapter")
