"""Pace the transactions of a run store, and measure how far it lags behind the log."""

from __future__ import annotations

PACE_S = 0.25
"""The shortest delay. At 50 ms, the store costs a busy engine with 200 runs 10 µs per step."""
PACE_S_MAX = 1.5
"""The longest delay. It bounds how long closed runs stay in memory, and a restart's backlog."""
ROW_PACE_S = 0.001
"""The delay per changed row: 20 to 50 times the time that writing a row takes."""


def pace_s(changed_rows: int) -> float:
    """Return how long batches accumulate after a transaction that changed these rows (RS-26)."""
    return min(max(PACE_S, changed_rows * ROW_PACE_S), PACE_S_MAX)


class StoreLag:
    """Estimates the age of the oldest unapplied batch, overestimating by at most a factor of two.

    A store can keep up and still have unapplied batches at every moment. This class therefore times
    one batch until it is applied, and then picks the newest batch to time next.
    """

    __slots__ = ("_watched_ns", "_watched_op", "level_ns")

    def __init__(self, applied_op: int, now_ns: int) -> None:
        self.level_ns = self._watched_ns = now_ns
        """The store has applied everything that was fed before this time."""
        self._watched_op = applied_op

    def begin(self, now_ns: int) -> None:
        """Note that the store is up to date and is about to be fed."""
        self.level_ns = now_ns

    def applied(self, applied_op: int, fed_op: int, now_ns: int) -> None:
        """Note that the store has applied more batches."""
        if applied_op >= self._watched_op:
            self.level_ns = max(self.level_ns, self._watched_ns)
            self._watched_op, self._watched_ns = fed_op, now_ns
