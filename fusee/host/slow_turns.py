"""Decide whether a turn that has passed its SDK's time limit is tried again.

One slow turn proves nothing about the code: a class may load, or the machine may be starved.
"""

from typing import Final

TRIES_MAX: Final = 3
"""Each try stops all runs for as long as the SDK's time limit."""
FIRST_DELAY_US: Final = 1_000_000
RUNS_MAX: Final = 10_000


class SlowTurns:
    """The runs whose turns were slow lately."""

    def __init__(self) -> None:
        self._counts: dict[str, tuple[int, int]] = {}
        """By run, the furthest position of a slow turn, and how many were slow since; oldest first.
        """

    def next_delay_us(self, run_key: str, position: int) -> int | None:
        """Count a slow turn. Return the delay before the next try, or None to hold the run."""
        furthest, count = self._counts.pop(run_key, (position, 0))
        count = 1 if position > furthest else count + 1  # The run has made progress in between.
        if count >= TRIES_MAX:
            return None
        self._counts[run_key] = max(position, furthest), count
        if len(self._counts) > RUNS_MAX:
            del self._counts[next(iter(self._counts))]
        return FIRST_DELAY_US << (count - 1)
