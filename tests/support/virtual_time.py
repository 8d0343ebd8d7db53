"""asyncio's own event loop on a clock that moves only when a test moves it or the loop is idle."""

from __future__ import annotations

import asyncio
import math
import selectors
from typing import Any

from tests.support.worlds import MORNING_US


class VirtualClock:
    """Implements `fusee.base.clock.Clock`."""

    def __init__(self) -> None:
        self.now_ns = 0

    def wall_us(self) -> int:
        return MORNING_US + self.now_ns // 1000

    def monotonic_ns(self) -> int:
        return self.now_ns


class _SkippingSelector(selectors.DefaultSelector):
    """Skips a timeout instead of waiting for it."""

    def __init__(self, clock: VirtualClock) -> None:
        super().__init__()
        self._clock = clock

    def select(self, timeout: float | None = None) -> Any:
        events = super().select(0)
        if not events:
            assert timeout is not None, "no timer is set and nothing is ready: the test would hang"
            self._clock.now_ns += math.ceil(timeout * 1e9)
        return events


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    """An event loop that never waits. Work in other threads would always be too late for it."""

    def __init__(self, clock: VirtualClock) -> None:
        self._virtual_clock = clock
        super().__init__(_SkippingSelector(clock))

    def time(self) -> float:
        """Return the virtual time in seconds."""
        return self._virtual_clock.now_ns / 1e9
