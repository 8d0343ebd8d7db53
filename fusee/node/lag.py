"""Measure how late the node's thread wakes: continuously for timeouts, and on demand for steps."""

from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import chain
lazy import asyncio

lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake

SECONDS = 60
SECOND_NS = 1_000_000_000
IGNORED = 12
"""This many of the largest lags in a minute are ignored."""
SLEEPS = 4
"""One wait for the interpreter lock is a matter of luck; the sum of several is a usable measure."""
SLEEP_NS = 1_000_000
"""The loop must really sleep. After an empty iteration it takes the lock back before any other
thread has woken, and would be on time beside any number of them."""


class LagMeter:
    """Tracks the 13th largest lag of the last minute. It gets one lag each time the alarm rings.

    The measure is a rank and not a percentile, because a busy node wakes twenty times as often as
    an idle one. A dozen pauses a minute are ignored at either rate.
    """

    __slots__ = ("_largest", "_now", "_second_ns", "lag_ns")

    def __init__(self) -> None:
        self.lag_ns = 0
        """The 13th largest lag in the minute up to the last full second."""
        self._now: list[int] = []
        self._second_ns = 0
        self._largest: deque[list[int]] = deque(maxlen=SECONDS)

    def add(self, lag_ns: int, now_ns: int) -> None:
        """Record one lag."""
        self._now.append(lag_ns)
        if now_ns - self._second_ns >= SECOND_NS:
            self._second_ns = now_ns
            self._close_second()

    def _close_second(self) -> None:
        lags, self._now = self._now, []
        self._largest.append(sorted(lags)[-IGNORED - 1 :])
        together = sorted(chain.from_iterable(self._largest), reverse=True)
        self.lag_ns = together[IGNORED] if len(together) > IGNORED else 0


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
