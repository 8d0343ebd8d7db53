"""Measure on demand how late the node's thread runs, for the admission of sync steps (ST-10)."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

    from fusee.base.clock import Clock
    from fusee.io.host.wakeup import Wake

SLEEPS = 4
"""One wait for the interpreter lock is a matter of luck; the sum of several is a usable measure."""
SLEEP_NS = 1_000_000
"""The loop must really sleep. After an empty iteration it takes the lock back before any other
thread has woken, and would be on time beside any number of them."""


class LagProbe:
    """Times a few short sleeps of the node's loop on demand, to admit sync steps (ST-10)."""

    def __init__(
        self, node_loop: asyncio.AbstractEventLoop, wake_node: Wake, wake_engine: Wake, clock: Clock
    ) -> None:
        self._node_loop = node_loop
        self._wake_node = wake_node
        self._wake_engine = wake_engine
        self._clock = clock

    def measure(self, on_lag: Callable[[int], None]) -> None:
        """Call `on_lag` on the engine's thread with the nanoseconds that the node overslept."""
        due_ns = self._clock.monotonic_ns() + SLEEPS * SLEEP_NS
        self._wake_node(partial(self._sleep, SLEEPS, due_ns, on_lag))

    def _sleep(self, left: int, due_ns: int, on_lag: Callable[[int], None]) -> None:
        if left:
            self._node_loop.call_later(SLEEP_NS / 1e9, self._sleep, left - 1, due_ns, on_lag)
        else:
            self._wake_engine(partial(on_lag, max(0, self._clock.monotonic_ns() - due_ns)))
