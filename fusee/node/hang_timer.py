"""Measure on the node's thread for how long the application has hung (PG-6)."""

from collections.abc import Callable
from typing import Final

SAMPLE_NS: Final = 100_000_000
COUNTED_NS_MAX: Final = 500_000_000
"""The most that one sample adds. A longer interval was a pause of the whole process."""


class HangTimer:
    """Adds up the time in which the application's loop leaves one probe unanswered."""

    def __init__(self) -> None:
        self.find_cause: Callable[[], str] = str
        """Returns what blocks the loop, or "" if that does not count. An open engine sets it."""
        self.cause = ""
        self.hung_ns = 0
        self._sampled_ns = 0

    def tick(self, silent_ns: int, now_ns: int) -> None:
        """Take a sample if one is due. `silent_ns` is the age of the unanswered probe, or 0."""
        if silent_ns < SAMPLE_NS:
            self.hung_ns, self._sampled_ns = 0, now_ns
        elif (passed_ns := min(now_ns - self._sampled_ns, silent_ns)) >= SAMPLE_NS:
            self.cause, self._sampled_ns = self.find_cause(), now_ns
            self.hung_ns = self.hung_ns + min(passed_ns, COUNTED_NS_MAX) if self.cause else 0
