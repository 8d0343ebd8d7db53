"""Measure on demand how late the node's thread runs, for the admission of sync steps (ST-10)."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

    from fusee.base.clock import Clock
    from fusee.io.wakeup import Wake

ITERATIONS = 8
"""The node's loop gives up the interpreter lock in every iteration, as it does several times for
each message. One wait for the lock is a matter of luck; the sum of eight is a usable measure."""


class LagProbe:
    """Times a few empty iterations of the node's loop. It costs nothing while nobody asks."""

    def __init__(
        self, node_loop: asyncio.AbstractEventLoop, wake_node: Wake, wake_engine: Wake, clock: Clock
    ) -> None:
        self._node_loop = node_loop
        self._wake_node = wake_node
        self._wake_engine = wake_engine
        self._clock = clock

    def measure(self, on_lag: Callable[[int], None]) -> None:
        """Call `on_lag` on the engine's thread with the nanoseconds that the node's thread took."""
        self._wake_node(partial(self._iterate, ITERATIONS, self._clock.monotonic_ns(), on_lag))

    def _iterate(self, left: int, asked_ns: int, on_lag: Callable[[int], None]) -> None:
        if left > 1:
            self._node_loop.call_soon(self._iterate, left - 1, asked_ns, on_lag)
        else:
            self._wake_engine(partial(on_lag, self._clock.monotonic_ns() - asked_ns))
