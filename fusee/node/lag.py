"""Measure how late the node's thread wakes: the 13th largest lag of the last minute.

The measure is a rank and not a percentile, because a busy node wakes twenty times as often as an
idle one. A dozen pauses a minute count for nothing at either pace.
"""

from __future__ import annotations

from collections import deque
from itertools import chain

SECONDS = 60
SECOND_NS = 1_000_000_000
IGNORED = 12
"""So many of the largest lags of a minute do not count."""


class LagMeter:
    """Takes one lag each time the node's alarm rings."""

    __slots__ = ("_largest", "_now", "_second_ns", "lag_ns")

    def __init__(self) -> None:
        self.lag_ns = 0
        """Only a dozen lags were longer, in the minute up to the last full second."""
        self._now: list[int] = []
        self._second_ns = 0
        self._largest: deque[list[int]] = deque(maxlen=SECONDS)

    def add(self, lag_ns: int, now_ns: int) -> None:
        """Note one lag."""
        self._now.append(lag_ns)
        if now_ns - self._second_ns >= SECOND_NS:
            self._second_ns = now_ns
            self._close_second()

    def _close_second(self) -> None:
        lags, self._now = self._now, []
        self._largest.append(sorted(lags)[-IGNORED - 1 :])
        together = sorted(chain.from_iterable(self._largest), reverse=True)
        self.lag_ns = together[IGNORED] if len(together) > IGNORED else 0
