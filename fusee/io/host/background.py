"""Run blocking work in background threads, so that it does not stall an event loop."""

import asyncio
import functools
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

lazy from fusee.io.host.environment import BackgroundJob
lazy from fusee.io.host.wakeup import Wake

END_S_MAX = 5.0
"""How long a cancelled wait blocks for the work to end. Work on a hung disk never ends."""
BREAKS_MAX = 100
CLOSE_S_MAX = 10.0
RETRY_S = 0.05
"""The delay before retrying when the system refuses a new thread."""


class StillWorking(Exception):
    """The wait was cancelled, but the work could not be interrupted and is still running."""


async def run_in_background[T](
    work: Callable[[], T],
    name: str,
    start_short_job: Callable[[Callable[[], None], str], BackgroundJob],
    wake: Callable[[Callable[[], None]], object],
    *,
    interrupt: Callable[[], object] | None = None,
) -> T:
    """Run `work` in a background job. Return its result, or raise its exception.

    On cancellation, this calls `interrupt` to interrupt the work and blocks until the work ends, so
    that the caller can release its resources. Raises `StillWorking` if it does not end in time.
    """
    done: asyncio.Future[T] = asyncio.get_running_loop().create_future()
    ended: list[bool] = []

    def report(settle: Callable[[Any], None], outcome: Any) -> None:
        if not done.done():
            settle(outcome)

    def run() -> None:
        settle: Callable[[Any], None] = done.set_result
        try:
            outcome: Any = work()
        except BaseException as error:
            settle, outcome = done.set_exception, error
        ended.append(True)
        wake(functools.partial(report, settle, outcome))

    job = start_short_job(run, name)
    try:
        return await done
    except asyncio.CancelledError as cancelled:
        # Interrupt repeatedly: SQLite ignores an interrupt that arrives between two statements.
        for _ in range(BREAKS_MAX):
            if interrupt is not None:
                interrupt()
            job.join(END_S_MAX / BREAKS_MAX)
            if ended:
                break
        if not ended:
            raise StillWorking(name) from cancelled
        raise


class SerialExecutor:
    """Runs background jobs one at a time, in order.

    Use it on the owner's thread. A job must not raise.
    """

    def __init__(
        self,
        start_long_job: Callable[[Callable[[], None], str], BackgroundJob],
        wake: Wake,
        name: str,
    ) -> None:
        self._start_long_job = start_long_job
        self._wake = wake
        self._name = name
        self._queue: deque[Callable[[], None]] = deque()
        self._running: BackgroundJob | None = None
        self._retry: asyncio.TimerHandle | None = None

    def add(self, work: Callable[[], None]) -> None:
        """Queue a job."""
        self._queue.append(work)
        self._begin()

    def _begin(self) -> None:
        if self._running is not None or not self._queue:
            return
        try:
            self._running = self._start_long_job(partial(self._do, self._queue[0]), self._name)
        except RuntimeError:
            # No thread is available. Retry later: an inline job could delay the heartbeats.
            if self._retry is None:
                self._retry = asyncio.get_running_loop().call_later(RETRY_S, self._retry_start)
        else:
            self._queue.popleft()

    def _retry_start(self) -> None:
        self._retry = None
        self._begin()

    def _do(self, work: Callable[[], None]) -> None:
        work()
        self._wake(self._ended)

    def _ended(self) -> None:
        self._running = None
        self._begin()

    def close(self) -> None:
        """Drop the queued jobs, and wait a bounded time for the running one."""
        self._queue.clear()
        if self._retry is not None:
            self._retry.cancel()
        if self._running is not None:
            self._running.join(CLOSE_S_MAX)
