"""Start a coroutine at once, and give it a task of its own only if it suspends.

Most quick step functions never suspend, and a task for each would cost more than the rest of the
step. But code may ask for its task before it first suspends (`asyncio.timeout` does), and must keep
that task afterwards. So a spare task is made current while a coroutine runs its first slice:

    it finishes  -> the spare task is reused for the next coroutine, unless it was cancelled
    it suspends  -> the spare task continues it, starting with the future that it waits for

Until then the spare task waits on a future of its own. `_enter_task` and `_leave_task` are
asyncio's documented hooks for code that drives tasks.
"""

import asyncio
from asyncio.tasks import _enter_task, _leave_task  # pyright: ignore[reportPrivateUsage]
from collections.abc import Callable, Coroutine, Generator
from contextvars import Context
from types import coroutine as as_coroutine
from typing import Any

from fusee.base.exits import ends_process

OnEnd = Callable[[Any, BaseException | None], None]
"""Called with the coroutine's return value and None, or with None and its exception."""
_Suspended = tuple[Coroutine[Any, Any, Any], Any, bool, Context, OnEnd]

enter = _enter_task
leave = _leave_task


class EagerTask:
    """A spare task of the application's loop."""

    __slots__ = ("_is_spare", "_suspended", "_wakeup", "task")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._is_spare = True
        self._suspended: _Suspended | None = None
        self._wakeup: asyncio.Future[None] | None = None
        body = self._run(loop)
        # A task that is cancelled before its first step skips a body that has not started. The
        # coroutine that it was to continue would then never end.
        body.send(None)
        try:
            self.task: asyncio.Task[None] = asyncio.Task(body, loop=loop)
        except BaseException:
            # Ctrl-C can leave a task that is scheduled but not listed, which nothing would cancel.
            self._is_spare = False
            raise

    def carry(
        self, coroutine: Coroutine[Any, Any, Any], awaited: Any, context: Context, on_end: OnEnd
    ) -> None:
        """Continue a coroutine that has just suspended on `awaited`."""
        is_future = getattr(awaited, "_asyncio_future_blocking", False)
        if is_future:
            # Until a task clears this mark, no other coroutine can await the future.
            awaited._asyncio_future_blocking = False
        self._suspended = coroutine, awaited, is_future, context, on_end
        self.release()

    def release(self) -> None:
        """Stop being spare. The task ends if it has no coroutine."""
        self._is_spare = False
        if self._wakeup is not None and not self._wakeup.done():
            self._wakeup.set_result(None)

    async def _run(self, loop: asyncio.AbstractEventLoop) -> None:
        await self._drive(loop)

    @as_coroutine
    def _drive(self, loop: asyncio.AbstractEventLoop) -> Generator[Any, Any]:
        """Drive the coroutine in its own context, and pass on to the task whatever it waits for."""
        error: BaseException | None = None
        try:
            yield  # To `__init__`.
            if self._is_spare:
                self._wakeup = loop.create_future()
                yield from self._wakeup
        except asyncio.CancelledError as cancelled:
            if self._suspended is None:
                raise
            error = cancelled
        if self._suspended is None:
            return
        (coroutine, awaited, is_future, context, on_end), self._suspended = self._suspended, None
        # Cancelling a task cancels the future that it waits for, which may take time to end.
        if is_future and (error is None or awaited.cancel(*error.args[:1])):
            awaited._asyncio_future_blocking, error = True, None
        while True:
            if error is None:
                try:
                    yield awaited
                except BaseException as thrown:
                    error = thrown
            try:
                if error is None:
                    awaited = context.run(coroutine.send, None)
                else:
                    thrown_in, error = error, None
                    awaited = context.run(coroutine.throw, thrown_in)
            except StopIteration as done:
                on_end(done.value, None)
                return
            except BaseException as ended:
                on_end(None, ended)
                if ends_process(ended):
                    raise
                return


class CallbackTask:
    """Stands for the task of a coroutine that awaits nothing but this object.

    Its owner resumes the coroutine with a call, which saves a task and two iterations of the loop.
    A cancellation raises nothing in the coroutine: it calls `on_cancel`.
    """

    __slots__ = ("_cancellations", "_on_cancel", "_suspended")

    def __init__(self, on_cancel: Callable[[], None]) -> None:
        self._on_cancel = on_cancel
        self._cancellations = 0
        self._suspended: tuple[Coroutine[Any, Any, Any], Context, OnEnd] | None = None

    def __await__(self) -> Generator[CallbackTask]:
        yield self

    def carry(self, coroutine: Coroutine[Any, Any, Any], context: Context, on_end: OnEnd) -> None:
        """Keep a coroutine that has just suspended on this object."""
        self._suspended = coroutine, context, on_end

    def resume(self) -> None:
        """Run the coroutine until it ends or awaits this object again."""
        assert self._suspended is not None, "only a suspended coroutine resumes"
        (coroutine, context, on_end), self._suspended = self._suspended, None
        try:
            awaited = context.run(coroutine.send, None)
        except StopIteration as done:
            on_end(done.value, None)
        except BaseException as ended:
            on_end(None, ended)
        else:
            assert awaited is self, "the coroutine awaits nothing else"
            self._suspended = coroutine, context, on_end

    def cancel(self) -> None:
        """Pass on a cancellation, unless the coroutine has ended."""
        if self._suspended is not None:
            self._cancellations += 1
            self._on_cancel()

    def cancelling(self) -> int:
        """Return the number of cancellations, as a task does."""
        return self._cancellations


RESUME_CODE = EagerTask._drive.__code__  # pyright: ignore[reportPrivateUsage]
"""A frame with this code has the running coroutine's variables in its local `context`."""
