"""End the body of `async with engine` with `EngineStopped` when the engine has stopped.

The body of a worker only idles, so its process would outlive the engine, and nothing would restart
it. As with `asyncio.timeout`, the body's task is cancelled, and the exit replaces that error.
"""

import asyncio
from typing import Any

from fusee.base.errors import EngineStopped
from fusee.values.failure.recorded import text_of

GRACE_S = 1.0
"""How long the body may go on. One that waits for a call gets that call's error first."""


class EngineBlock:
    """The task that has entered an engine, until it leaves or the engine closes."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._task: asyncio.Task[Any] | None = None
        self._cancellations = 0
        """How many cancellations the task had when it entered."""
        self._cause: BaseException | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._has_cancelled = False

    def enter(self) -> None:
        """Note that the current task runs the body."""
        self._task = task = asyncio.current_task()
        self._cancellations = 0 if task is None else task.cancelling()
        self._arm()

    def note_stop(self, cause: BaseException) -> None:
        """End the body soon, because the engine has stopped."""
        self._cause = self._cause or cause
        self._arm()

    def release(self) -> None:
        """Leave the body alone from now on, because the engine closes."""
        if self._timer is not None:
            self._timer.cancel()
        if not self._has_cancelled:
            self._task = None

    def leave(self, error: BaseException | None) -> EngineStopped | None:
        """Return the error that replaces the one with which the body has ended, if any."""
        self.release()
        task, self._task = self._task, None
        if task is None or self._cause is None:
            return None
        is_only_cause = task.uncancel() <= self._cancellations
        if not (is_only_cause and isinstance(error, asyncio.CancelledError | None)):
            return None
        return EngineStopped(f"the engine has stopped: {text_of(self._cause)}", self._cause)

    def _arm(self) -> None:
        if self._task is not None and self._cause is not None and self._timer is None:
            self._timer = self._loop.call_later(GRACE_S, self._cancel, self._task)

    def _cancel(self, task: asyncio.Task[Any]) -> None:
        self._has_cancelled = task.cancel("the engine has stopped")
