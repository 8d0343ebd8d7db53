"""The clock of a test's engine, which jumps over the times at which nothing happens."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from fusee.io.host.clock import SystemClock

if TYPE_CHECKING:
    from fusee.runtime.lifecycle import Runtime

_LOOK_S = 0.001


class SkippingClock:
    """The system's clock plus an offset. Implements `base.clock.Clock`."""

    def __init__(self) -> None:
        self._system = SystemClock()
        self._offset_us = 0
        self._skipping = asyncio.Lock()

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
                if _is_idle(runtime) and any(core.table.awaited.values()):
                    self._jump(runtime, self._next_due_us(runtime) or 0)
            await asyncio.sleep(_LOOK_S)

    async def skip(self, runtime: Runtime, duration_us: int) -> None:
        """Move the clock. The work of each timer on the way ends before the next one fires."""
        async with self._skipping:
            until_us = self.wall_us() + duration_us
            while True:
                await asyncio.sleep(_LOOK_S)
                if _is_idle(runtime):
                    due_us = self._next_due_us(runtime)
                    if due_us is None or due_us > until_us:
                        break
                    self._jump(runtime, due_us)
            self._jump(runtime, until_us)

    def _next_due_us(self, runtime: Runtime) -> int | None:
        """Return the time of the next timer, or of a rate limit's next permit."""
        times = [runtime.core.timers.next_due_us()]
        if (due_ns := runtime.runner.permits.next_due_ns) is not None:
            times.append((due_ns - self.monotonic_ns()) // 1000 + 1 + self.wall_us())
        return min((one for one in times if one is not None), default=None)

    def _jump(self, runtime: Runtime, to_us: int) -> None:
        self._offset_us += max(0, to_us - self.wall_us())
        runtime.core.log.now_us()  # Turns take their time from the last reading.
        runtime.runner.permits.advance()  # Its own timer runs on the real clock.
        runtime.pump.wake()


def _is_idle(runtime: Runtime) -> bool:
    core, runner = runtime.core, runtime.runner
    has_turns = core.wakeup.is_awake or core.ready or core.background.is_busy
    return not (has_turns or runner.in_flight or runner.has_waiting)
