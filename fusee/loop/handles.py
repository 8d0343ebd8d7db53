"""The handles that `call_soon` and `call_later` return.

`asyncio.Handle` reads the debug flag, keeps a source traceback and wraps the call in another frame.
That would add about 0.35 µs to each callback, so the loop has its own classes.
"""

from collections.abc import Callable
from contextvars import Context
from typing import Any

lazy from fusee.loop.workflow_loop import WorkflowLoop


class CallbackHandle:
    """A callback in the ready queue. A cancelled one stays in the queue and is skipped.

    `WorkflowLoop.call_soon` fills the slots, because an `__init__` would add about 0.1 µs.
    """

    __slots__ = ("args", "callback", "context")

    callback: Callable[..., object] | None
    args: tuple[Any, ...]
    context: Context

    def cancel(self) -> None:
        """Prevent the call, and release the callback and its arguments."""
        self.callback = None
        self.args = ()

    def cancelled(self) -> bool:
        """Return whether `cancel` was called."""
        return self.callback is None


class TimerHandle:
    """A callback that waits for a durable timer.

    Cancelling it after it fired but before its callback ran still prevents the callback, as in
    asyncio: a timeout must not expire if the code leaves its block in the same turn.
    """

    __slots__ = (
        "_args",
        "_callback",
        "_cancelled",
        "_context",
        "_loop",
        "_ready",
        "_when",
        "position",
    )

    def __init__(
        self,
        loop: WorkflowLoop,
        when: float,
        callback: Callable[..., object],
        args: tuple[Any, ...],
        context: Context,
    ) -> None:
        self._loop = loop
        self._when = when
        self._callback: Callable[..., object] | None = callback
        self._args = args
        self._context = context
        self._ready: CallbackHandle | None = None
        self._cancelled = False
        self.position = -1
        """The timer's position in the run, or -1 if the engine was never asked to start it."""

    def fire(self) -> None:
        """Queue the callback; the host calls this when it delivers the timer."""
        callback = self._callback
        if callback is not None:
            self._ready = self._loop.call_soon(callback, *self._args, context=self._context)
            self._callback, self._args = None, ()

    def cancel(self) -> None:
        """Prevent the callback and remove the timer from the run if it is still there."""
        if self._cancelled:
            return
        self._cancelled = True
        if self._ready is not None:
            self._ready.cancel()
        elif self._callback is not None:
            self._callback, self._args = None, ()
            if self.position >= 0:
                self._loop.drop_timer(self.position)

    def cancelled(self) -> bool:
        """Return whether `cancel` was called."""
        return self._cancelled

    def when(self) -> float:
        """Return the time at which it is due, in seconds of `loop.time()`."""
        return self._when
