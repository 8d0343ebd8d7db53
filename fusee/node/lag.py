"""Measure how late the node's thread wakes: continuously for timeouts, and on demand for steps."""

from __future__ import annotations

from collections import deque
from itertools import chain

SECONDS = 60
SECOND_NS = 1_000_000_000
IGNORED = 12
"""This many of the largest lags in a minute are ignored."""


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
