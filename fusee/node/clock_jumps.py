"""Ignore a forward jump of the wall clock by more than a day until it has lasted ten minutes.

Meanwhile, time advances by the monotonic clock. One second of a wrong clock would otherwise end
every sleep and timeout, which no correction can undo.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.base.clock import Clock

JUMP_US = 86_400_000_000
"""Smaller adjustments of the clock are normal, and are followed at once."""
ACCEPT_AFTER_NS = 600_000_000_000


class ClockJumps:
    """Checks one wall clock against the monotonic clock."""

    __slots__ = ("_clock", "_since_ns", "_zero_us", "is_ahead")

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._zero_us = clock.wall_us() - clock.monotonic_ns() // 1000
        """The wall time that corresponds to monotonic time 0."""
        self.is_ahead = False
        """Whether the wall clock was ahead at the last check. Read only."""
        self._since_ns = 0

    def forget_lead(self) -> None:
        """Measure later jumps from the present clock, if that has been set back."""
        zero_us = self._clock.wall_us() - self._clock.monotonic_ns() // 1000
        self._zero_us = min(self._zero_us, zero_us)

    def judge(self, wall_us: int) -> int:
        """Return the time to use, given a reading of the wall clock."""
        now_ns = self._clock.monotonic_ns()
        passed_us = now_ns // 1000
        if wall_us - passed_us - self._zero_us <= JUMP_US:
            self.is_ahead = False  # A day has really passed, or the clock was set back again.
            return wall_us
        if not self.is_ahead:
            self.is_ahead, self._since_ns = True, now_ns
        if now_ns - self._since_ns < ACCEPT_AFTER_NS:
            return self._zero_us + passed_us
        self.is_ahead, self._zero_us = False, wall_us - passed_us
        return wall_us
