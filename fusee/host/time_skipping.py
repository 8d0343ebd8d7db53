"""The clock of a test's engine, which jumps over the times at which nothing happens.

Work during a skip can push a timer just past the skip's end. That timer fires too, if it is late by
at most a thousandth of the duration, and by at most 0.5 s.
"""

import asyncio
import time

from fusee.base.logging import logger
from fusee.io.host.clock import SystemClock
lazy from fusee.runtime.lifecycle import Runtime

LOGGER = logger("fusee")
_LOOK_S = 0.001
_REST_LOOKS = 10
"""After so many idle looks in a row, the engine has sent the answers of its last work."""
_PATIENCE_S = 2.0
_MARGIN_US_MAX = 500_000


def margin_us(duration_us: int, work_us: int) -> int:
    """Return how far past its end a skip fires timers, which the work on its way has delayed."""
    return min(work_us, duration_us // 1000, _MARGIN_US_MAX)


class SkippingClock:
    """The system's clock plus an offset. Implements `base.clock.Clock`."""

    def __init__(self) -> None:
        self._system = SystemClock()
        self._offset_us = 0
        self._skipping = asyncio.Lock()
        self._idle_looks = 0
        self._watched: set[str] = set()
        """The keys of the steps that held up the test at `_watched_s`."""
        self._watched_s = 0.0

    def wall_us(self) -> int:
        """See `Clock.wall_us`."""
        return self._system.wall_us() + self._offset_us

    def monotonic_ns(self) -> int:
        """See `Clock.monotonic_ns`. It jumps too, or the engine would doubt the wall clock."""
        return self._system.monotonic_ns() + self._offset_us * 1000

    async def skip_while_awaited(self, runtime: Runtime) -> None:
        """Jump from timer to timer whenever a caller waits for a run. This never returns."""
        core = runtime.core
        while True:
            async with self._skipping:
                self._idle_looks = self._idle_looks + 1 if _is_idle(runtime) else 0
                if self._idle_looks and any(core.table.awaited.values()):
                    self._jump(runtime, self._next_due_us(runtime) or 0)
                self._report_steps(runtime, is_skipping=False)
            await asyncio.sleep(_LOOK_S)

    def skip_once(self, runtime: Runtime) -> None:
        """Jump to the next timer if the engine is at rest, because the test only waits."""
        if self._idle_looks >= _REST_LOOKS and _is_idle(runtime):
            self._jump(runtime, self._next_due_us(runtime) or 0)

    async def skip(self, runtime: Runtime, duration_us: int) -> None:
        """Move the clock. The work of each timer on the way ends before the next one fires."""
        async with self._skipping:
            until_us = self.wall_us() + duration_us
            began_ns = self._system.monotonic_ns()
            self._idle_looks = 0
            while True:
                await asyncio.sleep(_LOOK_S)
                self._report_steps(runtime, is_skipping=True)
                if _is_idle(runtime):
                    work_us = (self._system.monotonic_ns() - began_ns) // 1000
                    due_us = self._next_due_us(runtime)
                    if due_us is None or due_us > until_us + margin_us(duration_us, work_us):
                        break
                    self._jump(runtime, due_us)
            self._jump(runtime, until_us)

    def _report_steps(self, runtime: Runtime, *, is_skipping: bool) -> None:
        """Warn, once for each name, of a step that lacks a step worker or holds up a skip."""
        if time.monotonic() < self._watched_s + _PATIENCE_S:
            return
        runner = runtime.runner
        remote = runner._remote or ()  # pyright: ignore[reportPrivateUsage]
        tasks = [one.task for one in remote if one.task.awaits_pool]
        if is_skipping:
            tasks += [one.task for one in runner.running]
        for task in tasks:
            if task.key not in self._watched:
                continue
            advice = (
                f"waits for the pool {task.pool!r}; start a step worker, or stub the step"
                if task.pool
                else "still runs, and skip waits for it; let it end, or test its timeout"
            )
            LOGGER.diagnose(
                "waiting-test-step",
                "%s step %r %s with simulate",
                task.key,
                task.name,
                advice,
                subject=task.name,
            )
        self._watched, self._watched_s = {task.key for task in tasks}, time.monotonic()

    def _next_due_us(self, runtime: Runtime) -> int | None:
        """Return the time of the next timer, or of a rate limit's next permit."""
        times = [runtime.core.timers.next_due_us()]
        if (due_ns := runtime.runner.permits.next_due_ns) is not None:
            times.append((due_ns - self.monotonic_ns()) // 1000 + 1 + self.wall_us())
        return min((one for one in times if one is not None), default=None)

    def _jump(self, runtime: Runtime, to_us: int) -> None:
        self._idle_looks = 0
        self._offset_us += max(0, to_us - self.wall_us())
        runtime.core.log.now_us()  # Turns take their time from the last reading.
        runtime.runner.permits.advance()  # Its own timer runs on the real clock.
        runtime.pump.wake()


def _is_idle(runtime: Runtime) -> bool:
    core, runner = runtime.core, runtime.runner
    has_turns = core.wakeup.is_awake or core.ready or core.background.is_busy
    return not (has_turns or runner.in_flight or runner.has_waiting)
