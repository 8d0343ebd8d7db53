"""Tasks and futures that hash by creation number, so that sets of them have a repeatable order.

asyncio keeps tasks in sets and returns sets to users. A set iterates by hash, and the default hash
is the object's address, which differs in every process. The order of creation is the same in every
replay. Equality is still identity, so equal numbers in two runs are only a hash collision.

    asyncio.Future  <- WorkflowFuture  <- OperationFuture  <- Op (in fusee.sdk)
    asyncio.Task    <- WorkflowTask

During eviction, `cancel` does nothing. The tasks unwind with `Evicted`, and a TaskGroup or a
`finally` that cancelled its siblings would replace that with CancelledError, which user code
catches.
"""

import asyncio
from collections.abc import Coroutine
from contextvars import Context
from typing import TYPE_CHECKING, Any

lazy from fusee.loop.workflow_loop import WorkflowLoop

_future_init: Any = asyncio.Future.__init__  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]
"""Called directly, because `super().__init__` would add about 0.1 µs to each future."""
_task_init: Any = asyncio.Task.__init__  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]

set_result: Any = asyncio.Future.set_result  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]
set_exception: Any = asyncio.Future.set_exception  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]
"""The engine completes tasks and operations with these, because their own methods raise."""


class WorkflowFuture[T](asyncio.Future[T]):
    """A future of a run."""

    __slots__ = ("number",)

    def __init__(self, loop: WorkflowLoop) -> None:
        self.number = loop.created = loop.created + 1
        _future_init(self, loop=loop)

    def __hash__(self) -> int:
        return self.number

    def cancel(self, msg: Any | None = None) -> bool:
        """Cancel the future. During eviction, do nothing and return False."""
        if self._loop.evicting:  # type: ignore[attr-defined]
            return False
        return super().cancel(msg)


if TYPE_CHECKING:

    class _PassesAsCoroutine[T](WorkflowFuture[T], Coroutine[Any, Any, T]):
        """Only type checkers see this, because `asyncio.wait` refuses real coroutines."""

        def send(self, value: Any, /) -> Any: ...
        def throw(self, typ: Any, val: Any = None, tb: Any = None, /) -> Any: ...

else:
    _PassesAsCoroutine = WorkflowFuture


class OperationFuture[T](_PassesAsCoroutine[T]):
    """The future of an operation. Unlike other futures, it may be passed to `create_task`."""

    __slots__ = ("name",)

    name: str

    def close(self) -> None:
        """Do nothing. A `TaskGroup` calls this on what it refuses to start."""


def task_of[T](
    operation: OperationFuture[T], loop: WorkflowLoop, name: object, context: Context | None
) -> WorkflowTask[T]:
    """Start a task that awaits an operation."""

    async def wait() -> T:
        return await operation

    # A task that is cancelled before its first step never awaits the operation.
    def pass_on_cancellation(task: WorkflowTask[T]) -> None:
        if task.cancelled():
            operation.cancel()

    task = loop.create_task(wait(), name=name or operation.name or None, context=context)
    task.add_done_callback(pass_on_cancellation)
    return task


class SuspendedFuture(WorkflowFuture[Any]):
    """Replaces a task, an operation or a `gather` in code that keeps swallowing `Evicted`.

    It never completes normally, so awaiting it suspends the code. Only `Evicted` ends it.
    """

    _cancel_requested = False
    """`gather` reads this attribute."""

    def set_result(self, result: object, /) -> None:
        """Stay pending, so that the code that awaits this future is suspended."""

    def set_exception(self, exception: object, /) -> None:
        """Stay pending."""

    def get_name(self) -> str:
        """Return a name, as a task does."""
        return f"Task-{self.number}"

    def set_name(self, value: object, /) -> None:
        """Accept a name, as a task does, and ignore it."""


class WorkflowTask[T](asyncio.Task[T]):
    """A task of a run. Its default name counts within the run, not within the process."""

    __slots__ = ("number",)

    _uncancelled = 0
    """The number of withdrawn cancellation requests that asyncio still counts."""

    def __init__(
        self,
        coro: Coroutine[Any, Any, T],
        loop: WorkflowLoop,
        name: str | None = None,
        context: Context | None = None,
        eager_start: bool | None = None,
    ) -> None:
        self.number = number = loop.created = loop.created + 1
        name = name or f"Task-{number}"
        _task_init(self, coro, loop=loop, name=name, context=context, eager_start=eager_start)

    def __hash__(self) -> int:
        return self.number

    def cancel(self, msg: Any | None = None) -> bool:
        """Request cancellation. During eviction, do nothing and return False."""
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
        if task._loop.semantics.asyncio_version >= (3, 13):
            super().uncancel()
        elif self.cancelling():
            self._uncancelled += 1
        return self.cancelling()
