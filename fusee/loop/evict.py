"""Remove a run from memory by raising `Evicted` in each of its tasks.

Closing the coroutines would not work: code may not await after GeneratorExit, so `async with`
blocks would fail, and the garbage collector would choose the order and the thread. Instead, every
pending task is woken with an exception that user code does not normally catch, and the loop runs
until all tasks have ended. One round has two parts:

    1. Set `Evicted` on the future that each task awaits (its *leaf*), youngest task first.
    2. Run callbacks until none is ready, or until a limit is reached.

One round is usually enough, and a `finally` that awaits needs another. A task that survives
`ROUNDS_MAX` rounds is swallowing BaseException. It is reported and kept alive, because collecting
it would throw GeneratorExit into it at an unpredictable time.

User code never sees CancelledError during eviction: `cancel` does nothing on the run's tasks and
futures, and all leaves of a round are set before the first callback runs.
"""

import asyncio
import inspect
import sys
from collections.abc import Iterable
from traceback import clear_frames
from types import AsyncGeneratorType
from typing import Any, cast

from fusee.base.exceptions import link_of
from fusee.base.exits import came_by_signal
from fusee.loop.current_loop import RunningLoop
from fusee.loop.tasks import WorkflowFuture, WorkflowTask, set_exception
lazy from fusee.loop.workflow_loop import WorkflowLoop

ROUNDS_MAX = 100
EVICTED_CALLS_MAX = 1_000
"""After this many calls on `ctx`, the code counts as an endless loop and is suspended instead."""
EVICTED_CALLS_AGAIN = 10
"""The limit for each later callback. It keeps the eviction of such code down to milliseconds."""
CALLBACKS_MIN = 10_000
CALLBACKS_PER_TASK = 20


class Evicted(BaseException):
    """Raised in a run that leaves memory. Only `finally` and `except BaseException` see it."""


def leak(loop: WorkflowLoop) -> None:
    """Keep tasks that refused to unwind alive, even during interpreter shutdown.

    Shutdown would close their coroutines, and would hang on one that swallows every exception.
    """
    import ctypes

    for task in loop.tasks:
        task._log_destroy_pending = False  # type: ignore[attr-defined]
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(loop))


def unwind(loop: WorkflowLoop) -> list[WorkflowTask[Any]]:
    """Unwind all tasks and async generators of a run; return the tasks that refuse."""
    for task in loop.tasks:
        _finish_if_not_started(task)
    _run_rounds(loop)
    for _ in range(ROUNDS_MAX):
        agens = [agen for agen in loop.run_asyncgens.take() if not agen.ag_running]
        if not agens:
            break
        # `create_task` refuses new tasks during eviction, so construct these directly.
        loop.tasks.extend(WorkflowTask(_throw(agen), loop, "asyncgen") for agen in agens)
        _run_rounds(loop)
    loop.tasks[:] = [task for task in loop.tasks if not _retire_if_done(task)]
    # Do not report a task that only waits for another task.
    return [task for task in loop.tasks if not isinstance(_leaf(task), asyncio.Task)]


def _run_rounds(loop: WorkflowLoop) -> None:
    floods = 0
    for _ in range(ROUNDS_MAX):
        pending = [task for task in reversed(loop.tasks) if not task.done()]
        if not pending and not loop.ready:
            return
        _evict_leaves(pending)
        if not _run(loop, CALLBACKS_MIN + CALLBACKS_PER_TASK * len(pending)):
            floods += 1
            if floods > 2:
                return


def _leaf(task: WorkflowTask[Any]) -> asyncio.Future[Any] | None:
    return cast("asyncio.Future[Any] | None", getattr(task, "_fut_waiter"))  # noqa: B009


def _evict_leaves(pending: Iterable[WorkflowTask[Any]]) -> None:
    for task in pending:
        leaf = _leaf(task)
        if leaf is None or leaf.done() or isinstance(leaf, asyncio.Task):
            continue
        if isinstance(leaf, WorkflowFuture):
            set_exception(leaf, Evicted())
        else:
            leaf.set_exception(Evicted())
        leaf.exception()


def _run(loop: WorkflowLoop, limit: int) -> bool:
    """Run at most `limit` callbacks, ignoring their errors. Return whether the queue is empty."""
    ready = loop.ready
    with RunningLoop(loop):
        for _ in range(limit):
            if not ready:
                return True
            handle = ready.popleft()
            if handle.callback is None:
                continue
            # Refill the allowance only between callbacks, because the code may make any number of
            # calls before it reaches an await.
            loop.evicted_calls_left = max(loop.evicted_calls_left, EVICTED_CALLS_AGAIN)
            try:
                handle.context.run(handle.callback, *handle.args)
            except KeyboardInterrupt:
                raise
            except BaseException as error:  # Drop the run's errors, but not a process exit (T-10).
                if isinstance(error, SystemExit) and came_by_signal(error):
                    raise
    return not ready


def _finish_if_not_started(task: WorkflowTask[Any]) -> None:
    """End a task whose code has not begun, as if it had raised Evicted in its first line."""
    coro = task.get_coro()
    if task.done() or not inspect.iscoroutine(coro):
        return
    if inspect.getcoroutinestate(coro) == inspect.CORO_CREATED:
        coro.close()
        # `Task.set_exception` always raises, because only the coroutine may complete a task. The
        # coroutine is closed now, so use the method of `Future`. The task's first step is still
        # queued, and will find the task done.
        set_exception(task, Evicted())


async def _throw(agen: AsyncGeneratorType[Any, Any]) -> None:
    await agen.athrow(Evicted())


def _retire_if_done(task: WorkflowTask[Any]) -> bool:
    """Return whether a task has ended, and mark its exception as retrieved."""
    if not task.done():
        return False
    error = None if task.cancelled() else task.exception()
    if error is not None:
        _free_frames(error)
    return True


def _free_frames(error: BaseException) -> None:
    """Clear the tracebacks of an error and of all errors chained to it.

    Frames refer to tasks, and a task's error refers to the frames. These cycles would keep an
    evicted run in memory until the next garbage collection.
    """
    # The application may be handling an error of its own, as when one leaves `async with engine`.
    # That is the context of every error here, and keeps its traceback.
    todo, seen = [error], {id(error), id(sys.exception())}
    while todo:
        current = todo.pop()
        clear_frames(link_of(current, "__traceback__"))
        BaseException.with_traceback(current, None)  # Its class may be frozen (UC-2).
        related = [link_of(current, "__context__"), link_of(current, "__cause__")]
        if isinstance(current, BaseExceptionGroup):
            related.extend(cast("BaseExceptionGroup[BaseException]", current).exceptions)
        for other in related:
            if other is not None and id(other) not in seen:
                seen.add(id(other))
                todo.append(other)
