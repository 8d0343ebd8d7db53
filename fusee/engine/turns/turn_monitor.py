"""Let the watchdog thread see which turn is running, so that it can detect one that blocks.

The engine's thread marks each turn with two assignments and reads no clock. The watchdog compares
what it sees with its previous sample, and reports a slow turn in `blocked`. The engine reads that
between turns, so only the engine's own thread ever holds a run (T-9).
"""

from collections import deque

lazy from fusee.engine.runs.run_state import RunState


class TurnMonitor:
    """The current turn, and the watchdog's reports of slow turns."""

    __slots__ = ("_seen", "_seen_ns", "blocked", "number", "run")

    def __init__(self) -> None:
        self.number = 0
        """Counts turns, so that two turns of one run can be told apart."""
        self.run: RunState | None = None
        """The run whose turn is in progress; None between iterations."""
        self.blocked: deque[tuple[RunState, str]] = deque()
        """Runs whose turn took too long, each with the source location, for the engine to read."""
        self._seen = 0
        self._seen_ns = 0

    # ------------------------------------------------------------ on the watchdog's thread

    def sample(self, now_ns: int) -> tuple[RunState, int] | None:
        """Return the run whose turn is in progress and a lower bound of its duration, or None.

        The engine's thread may advance between any two lines here. It increments `number` before it
        sets `run`, so at worst this returns the run of a newer turn, which `is_same_turn` detects.
        """
        number, run = self.number, self.run
        if run is None:
            return None
        if number != self._seen:
            self._seen, self._seen_ns = number, now_ns
        return run, now_ns - self._seen_ns

    def restart_timing(self, now_ns: int) -> None:
        """Time the turn of the last sample from now on, because it has been paused so far."""
        self._seen_ns = now_ns

    def is_same_turn(self) -> bool:
        """Return whether the turn of the last sample is still in progress."""
        return self.run is not None and self.number == self._seen
