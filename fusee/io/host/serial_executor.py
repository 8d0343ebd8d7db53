"""Work beside an owner's loop that must be done one piece after the other."""

from __future__ import annotations

import asyncio
from collections import deque
from functools import partial
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.io.host.environment import BackgroundJob
    from fusee.io.host.wakeup import Wake

CLOSE_S_MAX = 10.0
AGAIN_S = 0.05
"""The delay before retrying when the system refuses a new thread."""


class SerialExecutor:
    """Runs background jobs one at a time, in order.

    Use it on the owner's thread. A job must not raise.
    """

    def __init__(
        self, run_apart: Callable[[Callable[[], None], str], BackgroundJob], wake: Wake, name: str
    ) -> None:
        self._run_apart = run_apart
        self._wake = wake
        self._name = name
        self._waiting: deque[Callable[[], None]] = deque()
        self._working: BackgroundJob | None = None
        self._again: asyncio.TimerHandle | None = None

    def add(self, work: Callable[[], None]) -> None:
        """Queue a job."""
        self._waiting.append(work)
        self._begin()

    def _begin(self) -> None:
        if self._working is not None or not self._waiting:
            return
        try:
            self._working = self._run_apart(partial(self._do, self._waiting[0]), self._name)
        except RuntimeError:
            # No thread is available. Retry later: an inline job could delay the heartbeats.
            if self._again is None:
                self._again = asyncio.get_running_loop().call_later(AGAIN_S, self._try_again)
        else:
            self._waiting.popleft()

    def _try_again(self) -> None:
        self._again = None
        self._begin()

    def _do(self, work: Callable[[], None]) -> None:
        work()
        self._wake(self._ended)

    def _ended(self) -> None:
        self._working = None
        self._begin()

    def close(self) -> None:
        """Drop the queued jobs, and wait a bounded time for the running one."""
        self._waiting.clear()
        if self._again is not None:
            self._again.cancel()
        if self._working is not None:
            self._working.join(CLOSE_S_MAX)
