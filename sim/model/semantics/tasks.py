"""Futures, tasks and the ways to combine them, with the rules of asyncio 3.13 and later.

The model cannot use asyncio itself: its corner cases differ between versions of Python, and Fusee
replaces parts of it.
"""

from __future__ import annotations

from asyncio import CancelledError
from collections import deque
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Generator


class Loop:
    """Runs callbacks in the order in which they became ready."""

    def __init__(self) -> None:
        self.ready: deque[Callable[[], object]] = deque()
        self.tasks: list[Task] = []
        self.current: Task
        self.is_closed = self.is_run_cancelled = False

    def run(self) -> None:
        """Run until no callback is ready."""
        while self.ready:
            self.ready.popleft()()

    def close(self) -> None:
        """Discard the unfinished tasks."""
        self.is_closed = True
        for task in self.tasks:
            task.discard()


class Discarded(BaseException):
    """Unwinds the coroutines of a closed loop."""


class Future:
    """A value or an error that comes later."""

    def __init__(self, loop: Loop) -> None:
        self.loop = loop
        self.is_done = False
        self.value: Any = None
        self.error: BaseException | None = None
        self._callbacks: list[Callable[[], object]] = []

    def finish(self, value: Any = None, error: BaseException | None = None) -> bool:
        """Set the outcome. Return False if the future already has one."""
        if self.is_done:
            return False
        self.is_done, self.value, self.error = True, value, error
        self.loop.ready.extend(self._callbacks)
        return True

    def cancel(self) -> bool:
        """End the future with `CancelledError`."""
        return self.finish(error=CancelledError())

    def done(self) -> bool:
        """Return whether the future has its outcome."""
        return self.is_done

    @property
    def is_awaited(self) -> bool:
        """Whether something waits for its outcome."""
        return bool(self._callbacks) and not self.is_done

    def cancelled(self) -> bool:
        """Return whether the future ended with `CancelledError`."""
        return isinstance(self.error, CancelledError)

    def when_done(self, callback: Callable[[], object]) -> None:
        """Schedule a callback for when the future has its outcome."""
        (self.loop.ready if self.is_done else self._callbacks).append(callback)

    def add_done_callback(self, callback: Callable[[Future], object]) -> None:
        """The same as `when_done`, in the form that programs use."""
        self.when_done(lambda: callback(self))

    def __await__(self) -> Generator[Future, None, Any]:
        if self.loop.is_closed:
            raise Discarded
        if not self.is_done:
            yield self
        if self.error is not None:
            raise self.error
        return self.value


class Task(Future):
    """Drives a coroutine. It counts the requests to cancel it, as an asyncio task does."""

    def __init__(self, loop: Loop, coroutine: Coroutine[Any, Any, Any]) -> None:
        super().__init__(loop)
        self.cancelling = 0
        self.is_in_handler = bool(loop.tasks) and loop.current.is_in_handler
        """Whether the task is an update handler, or was created by one."""
        self._coroutine = coroutine
        self._awaited: Future | None = None
        self._must_cancel = False
        loop.tasks.append(self)
        loop.ready.append(self._resume)

    def cancel(self) -> bool:
        """Cancel what the task awaits. If that is too late, its next step is cancelled."""
        if self.is_done:
            return False
        self.cancelling += 1
        if self._awaited is None or not self._awaited.cancel():
            self._must_cancel = True
        return True

    def uncancel(self) -> int:
        """Withdraw one request, and return how many are left."""
        self.cancelling = max(0, self.cancelling - 1)
        self._must_cancel &= self.cancelling > 0
        return self.cancelling

    def discard(self) -> None:
        """Unwind the coroutine, so that the garbage collector does not have to."""
        if not self.is_done:
            self._advance(Discarded())

    def _resume(self) -> None:
        must_cancel, self._must_cancel = self._must_cancel, False
        self._advance(CancelledError() if must_cancel else None)

    def _advance(self, thrown: BaseException | None) -> None:
        self.loop.current, self._awaited = self, None
        try:
            awaited = self._coroutine.throw(thrown) if thrown else self._coroutine.send(None)
        except StopIteration as returned:
            self.finish(returned.value, CancelledError() if self._must_cancel else None)
        except (Exception, CancelledError, Discarded) as error:
            self.finish(error=error)
        else:
            self._awaited = awaited
            awaited.when_done(self._resume)
            if self._must_cancel and awaited.cancel():
                self._must_cancel = False


class TaskGroup:
    """The first error of a task cancels the others, and the group waits for all of them."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._parent = loop.current
        self._tasks: list[Task] = []
        self._earlier_requests = self._parent.cancelling if loop.is_run_cancelled else 0
        """A group in the cleanup code of a cancelled run must not repeat that cancellation."""
        self._errors: list[Exception] = []
        self._all_done = Future(loop)
        self._is_aborting = self._has_cancelled_parent = False

    async def __aenter__(self) -> TaskGroup:
        return self

    def create_task(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Start a task in the group."""
        task = Task(self._loop, coroutine)
        self._tasks.append(task)
        task.when_done(lambda: self._on_done(task))

    def _on_done(self, task: Task) -> None:
        self._tasks.remove(task)
        if not self._tasks:
            self._all_done.finish()
        if isinstance(task.error, Exception):
            self._errors.append(task.error)
            if not self._is_aborting:
                self._abort()
                self._has_cancelled_parent = True
                self._parent.cancel()

    def _abort(self) -> None:
        self._is_aborting = True
        for task in self._tasks:
            task.cancel()

    async def __aexit__(self, *raised: object) -> None:
        assert raised[0] is None, "programs only create tasks in the body of a group"
        cancellation = None
        while self._tasks:
            self._all_done = Future(self._loop)
            try:
                await self._all_done
            except CancelledError as error:
                if not self._is_aborting:
                    cancellation = error
                    self._abort()
        if self._has_cancelled_parent:
            self._parent.uncancel()
        if self._errors:
            # The errors must not hide a cancellation from outside.
            if self._parent.cancelling > self._earlier_requests:
                self._parent.uncancel()
                self._parent.cancel()
            raise ExceptionGroup("errors of a task group", self._errors)
        if cancellation is not None:
            raise cancellation


class Timeout:
    """Cancels the current task when a timer fires, and turns that into `TimeoutError`."""

    def __init__(self, timer: Future) -> None:
        self._timer = timer
        self._task = timer.loop.current
        self._cancelling = self._task.cancelling
        self._has_expired = False
        timer.when_done(self._expire)

    def _expire(self) -> None:
        if not self._timer.cancelled():
            self._has_expired = True
            self._task.cancel()

    async def __aenter__(self) -> None:
        pass

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._timer.cancel()
        is_only_request = self._has_expired and self._task.uncancel() <= self._cancelling
        if is_only_request and kind is CancelledError:
            raise TimeoutError


class Gathering(Future):
    """Ends with the first error of its tasks, or when all have ended. `cancel` cancels them."""

    def __init__(self, tasks: list[Task], *, return_exceptions: bool) -> None:
        super().__init__(tasks[0].loop)
        self._tasks = tasks
        self._left = len(tasks)
        self._returns_exceptions = return_exceptions
        self._is_cancel_requested = False
        for task in tasks:
            task.add_done_callback(self._on_done)

    def cancel(self) -> bool:
        """Cancel the tasks. Return False if none of them was still running."""
        cancelled = [] if self.is_done else [task for task in self._tasks if task.cancel()]
        self._is_cancel_requested |= bool(cancelled)
        return bool(cancelled)

    def _on_done(self, task: Future) -> None:
        self._left -= 1
        if task.error is not None and not self._returns_exceptions:
            self.finish(error=task.error)
        elif not self._left:
            self.finish(error=CancelledError() if self._is_cancel_requested else None)


def shield(inner: Future) -> Future:
    """Return a future with the outcome of another. Cancelling it does not cancel that other one."""
    if inner.is_done:
        return inner
    outer = Future(inner.loop)
    inner.when_done(lambda: outer.finish(inner.value, inner.error))
    return outer


async def first_of(futures: list[Any]) -> None:
    """Wait until one of the futures is done. Cancelling this wait does not cancel them."""
    waiter = Future(futures[0].loop)
    for future in futures:
        future.when_done(waiter.finish)
    await waiter
