"""The threads of a simulated process. Each job runs at one instant of virtual time.

A real thread runs concurrently with the loop, so its work may happen before or after anything the
loop does. Here a job runs atomically, at a time that the seed chooses. This covers the orderings
that the loop can observe, but not thread switches inside a job.
"""

from collections.abc import Callable
from contextvars import Context
from typing import Any

from fusee.loop.current_loop import RunningLoop
lazy from fusee.io.host.thread_pool import OnResult
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.testing.world.scheduler import Event, Timetable


def off_loop(function: Callable[[], Any]) -> Any:
    """Call a function without a running event loop, as on another thread."""
    with RunningLoop(None):
        return function()


class SimBackgroundJob:
    """A `BackgroundJob` that runs after a delay in virtual time, or when it is joined."""

    def __init__(self, scheduler: Timetable, delay_us: int, work: Callable[[], None]) -> None:
        self._work: Callable[[], None] | None = work
        self._event = scheduler.after(delay_us, self._do)

    def _do(self) -> None:
        work, self._work = self._work, None
        if work is not None:
            off_loop(work)

    def join(self, timeout: float | None = None) -> None:
        """Run the job now if it has not run yet."""
        self._event.cancel()
        self._do()

    def forget(self) -> None:
        """Drop the job, because the process has crashed."""
        self._event.cancel()
        self._work = None


class NoPeriodicCheck:
    """A `PeriodicCheck` that never runs, because simulated turns take no time."""

    def __init__(self, look: Callable[[], None], period_s: float, name: str) -> None:
        self._look = look

    def close(self) -> None:
        """Do nothing, because no check is running."""


class SimThreads:
    """A `Threads` pool whose functions run in virtual time."""

    def __init__(
        self, scheduler: Timetable, delay_us: Callable[[], int], threads_max: int, wake: Wake
    ) -> None:
        self.unfinished = 0
        self._scheduler = scheduler
        self._delay_us = delay_us
        self._threads_max = threads_max
        self._wake = wake
        self._running = 0
        self._waiting: list[Callable[[], None]] = []
        self._events: set[Event] = set()
        self._is_closed = False

    def cpu_ns(self) -> int:
        """Return the time. A simulated function cannot wait, so it counts as computing."""
        return self._scheduler.now_us * 1000

    def submit(
        self,
        function: Callable[[], Any],
        context: Context,
        on_done: OnResult,
        on_start: Callable[[], None] | None = None,
    ) -> object:
        """Run a function after a random delay, and report its result after another."""
        assert not self._is_closed, "submit after close"
        self.unfinished += 1

        def start() -> None:
            self._running += 1
            if on_start is not None:
                self._post(on_start)
            self._after(run)

        def run() -> None:
            value: Any = None
            error: BaseException | None = None
            try:
                value = off_loop(lambda: context.run(function))
            except BaseException as raised:
                error = raised
            self._post(lambda: end(value, error))

        def end(value: Any, error: BaseException | None) -> None:
            self._running -= 1
            self.unfinished -= 1
            if self._waiting and not self._is_closed:
                self._waiting.pop(0)()
            on_done(value, error)

        if self._running < self._threads_max:
            start()
        else:
            self._waiting.append(start)
        return start

    def _after(self, happen: Callable[[], object]) -> None:
        def run() -> None:
            self._events.discard(event)
            if not self._is_closed:
                happen()

        event = self._scheduler.after(self._delay_us(), run)
        self._events.add(event)

    def _post(self, report: Callable[[], None]) -> None:
        """Run a callback on the owner's loop after a random delay."""

        def run_if_open() -> None:
            if not self._is_closed:
                report()

        self._after(lambda: self._wake(run_if_open))

    def close(self) -> None:
        """Drop all pending jobs and results."""
        self._is_closed = True
        self._waiting.clear()
        for event in self._events:
            event.cancel()
        self._events.clear()
