"""How far a run store is meant to be behind its log, and how far it is."""

from __future__ import annotations

PACE_S = 0.25
"""At 50 ms a busy engine with 200 runs pays 10 µs a step for its store."""
PACE_S_MAX = 1.5
"""What has ended or parked stays in memory so long, and a crash has so much to read again."""
ROW_PACE_S = 0.001
"""Twenty to fifty times as long as it takes to write a row."""


def pace_s(changed_rows: int) -> float:
    """Return how long batches gather after a transaction that changed so many rows (RS-26)."""
    return min(max(PACE_S, changed_rows * ROW_PACE_S), PACE_S_MAX)


class Lag:
    """How long a store has lacked what it lacks, at most twice as long as that is true.

    It may lack something at every moment and yet keep up, so one batch after the other is watched.
    """

    __slots__ = ("_watched_ns", "_watched_op", "level_ns")

    def __init__(self, applied_op: int, now_ns: int) -> None:
        self.level_ns = self._watched_ns = now_ns
        """The store has whatever was fed before this moment."""
        self._watched_op = applied_op

    def begin(self, now_ns: int) -> None:
        """The store lacks nothing, and is about to be fed."""
        self.level_ns = now_ns

    def applied(self, applied_op: int, fed_op: int, now_ns: int) -> None:
        """The store has more than before."""
        if applied_op >= self._watched_op:
            self.level_ns = max(self.level_ns, self._watched_ns)
            self._watched_op, self._watched_ns = fed_op, now_ns
