"""Ignore a forward jump of the wall clock by more than a day until it has lasted ten minutes.

Meanwhile, time advances by the monotonic clock. One second of a wrong clock would otherwise end
every sleep and timeout, which no correction can undo.
"""

from fusee.base.clock_corrections import lead_text
from fusee.base.logging import logger
lazy from fusee.base.clock import Clock

LOGGER = logger("fusee")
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

    def ignored_us(self, wall_us: int) -> int:
        """Return how much `judge` would take from this reading. It changes nothing."""
        now_ns = self._clock.monotonic_ns()
        lead_us = wall_us - now_ns // 1000 - self._zero_us
        has_lasted = self.is_ahead and now_ns - self._since_ns >= ACCEPT_AFTER_NS
        return 0 if lead_us <= JUMP_US or has_lasted else lead_us

    def judge(self, wall_us: int) -> int:
        """Return the time to use, given a reading of the wall clock."""
        now_ns = self._clock.monotonic_ns()
        passed_us = now_ns // 1000
        lead_us = wall_us - passed_us - self._zero_us
        if lead_us <= JUMP_US:
            if self.is_ahead:
                LOGGER.info("the clock is no longer ahead, and the engine follows it again")
            self.is_ahead = False  # A day has really passed, or the clock was set back again.
            return wall_us
        if not self.is_ahead:
            self.is_ahead, self._since_ns = True, now_ns
            LOGGER.diagnose(
                "clock-jumped",
                "the clock has jumped ahead by %s, and the engine ignores that for ten minutes. If"
                " the clock is wrong, repair it now, before timers fire early. If it is right,"
                " ctx.now() is behind until then, or until the engine is restarted",
                lead_text(lead_us),
            )
        if now_ns - self._since_ns < ACCEPT_AFTER_NS:
            return self._zero_us + passed_us
        self.is_ahead, self._zero_us = False, wall_us - passed_us
        LOGGER.diagnose(
            "clock-jumped",
            "the clock has stayed %s ahead for ten minutes, and the engine now follows it",
            lead_text(lead_us),
        )
        return wall_us
