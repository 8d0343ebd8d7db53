"""Tasks and futures that hash by creation number, so that sets of them have one order.

asyncio keeps tasks in sets and hands sets to users, and a set iterates by hash, which by default
is the address: another order in every process. Creation is part of the run and so the same in
every replay. Equality stays identity, so equal numbers of two runs only ever collide.

    asyncio.Future  <- WorkflowFuture  <- Op (the sdk's)
    asyncio.Task    <- WorkflowTask

While a run is evicted, `cancel` does nothing: its tasks unwind by `Evicted`, and a TaskGroup or a
`finally` that cancels its siblings would turn that into CancelledError, which user code catches.
"""

from __future__ import annotations

import asyncio
from contextvars import copy_context
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from collections.abc import Coroutine
    from contextvars import Context

    from fusee.loop.workflow_loop import WorkflowLoop

T = TypeVar("T")

_future_init: Any = asyncio.Future.__init__  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]
"""Called directly: `super()` costs a tenth of the constructor on 3.11."""
_task_init: Any = asyncio.Task.__init__  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]

set_result: Any = asyncio.Future.set_result  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]
set_exception: Any = asyncio.Future.set_exception  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]
"""How we complete a task or an operation, whose own methods refuse it to the code."""


class WorkflowFuture(asyncio.Future[T]):
    """A future of a run."""

    __slots__ = ("number",)

    def __init__(self, loop: WorkflowLoop) -> None:
        self.number = loop.created = loop.created + 1
        _future_init(self, loop=loop)

    def __hash__(self) -> int:
        return self.number

    def cancel(self, msg: Any | None = None) -> bool:
        """Cancel the future; refused while the run is evicted."""
        if self._loop.evicting:  # type: ignore[attr-defined]
            return False
        return super().cancel(msg)


class Parked(WorkflowFuture[Any]):
    """Stands for the task or the gathering of code that does not unwind: only `Evicted` ends it."""

    _cancel_requested = False
    """`gather` looks at it."""

    def set_result(self, result: object, /) -> None:
        """Stay pending: who awaits this must give the thread back."""

    def set_exception(self, exception: object, /) -> None:
        """Stay pending."""

    def get_name(self) -> str:
        """Return a name, as a task does."""
        return f"Task-{self.number}"

    def set_name(self, value: object, /) -> None:
        """Take a name, as a task does; nobody hears of it."""


class WorkflowTask(asyncio.Task[T]):
    """A task of a run. Its default name counts within the run, not within the process."""

    __slots__ = ("context", "number")

    _uncancelled = 0
    """How many of the requests that asyncio counts were withdrawn without telling asyncio."""

    def __init__(
        self,
        coro: Coroutine[Any, Any, T],
        loop: WorkflowLoop,
        name: str | None = None,
        context: Context | None = None,
    ) -> None:
        number = loop.created = loop.created + 1
        # asyncio registers every task of the process in one WeakSet while it is constructed, and
        # never looks it up there. By number, the first tasks of 10,000 runs would share one hash
        # and registering would take time in proportion to the runs.
        self.number = id(self) >> 4
        self.context = copy_context() if context is None else context
        super().__init__(coro, loop=loop, name=name or f"Task-{number}", context=self.context)
        self.number = number

    def __hash__(self) -> int:
        return self.number

    def cancel(self, msg: Any | None = None) -> bool:
        """Request cancellation; refused while the run is evicted."""
        if self._loop.evicting:  # type: ignore[attr-defined]
            return False
        return super().cancel(msg)

    def cancelling(self) -> int:
        """Return how many requests to cancel the task are pending."""
        return super().cancelling() - self._uncancelled

    def uncancel(self) -> int:
        """Withdraw one request to cancel the task, and return how many are left.

        From Python 3.13 on, withdrawing the last request also stops a CancelledError that has not
        been raised yet. The run's version of asyncio decides, not the running one.
        """
        task: Any = self
        if task._loop.semantics.asyncio_version < (3, 13):
            if self.cancelling():
                self._uncancelled += 1
        elif super().uncancel() == 0 and task._must_cancel and not self.done():
            _clear_must_cancel(task)
        return self.cancelling()


def _clear_must_cancel(task: Any) -> None:
    """Stop a CancelledError that a task is about to get. Only Python 3.11 and 3.12 need this.

    Their C tasks keep the flag read-only, and only the constructor clears it. So the constructor
    runs again, without scheduling a first step, and what else it resets is restored.
    """
    loop, callbacks, logs = task._loop, task._callbacks or (), task._log_destroy_pending
    loop.call_soon = _schedule_nothing
    try:
        _task_init(task, task.get_coro(), loop=loop, name=task.get_name(), context=task.context)
    finally:
        del loop.call_soon
    task._log_destroy_pending = logs
    for callback, context in callbacks:
        task.add_done_callback(callback, context=context)


def _schedule_nothing(*args: object, context: object = None) -> None:
    pass
