"""Convert between group time, which never decreases, and real time (TM-4).

A wrong clock can leave group time ahead. An operator's correction does not set it back: it records
by how much group time is ahead from then on. Records and batches keep group time, and times are
converted where they meet users.
"""

from typing import Final

import msgspec

from fusee.base.durations import LATEST_US

AHEAD_US_MAX: Final = 10_000_000
"""Group time that is further ahead of the clocks is a problem. Less is gone within 3 minutes."""
CORRECTION_US_MIN: Final = 1_000_000
"""A smaller lead is not corrected."""
_UNITS = ((86_400, "days"), (3_600, "h"), (60, "min"))


class ClockCorrection(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """From the group time `at_us` on, real time is group time minus `offset_us`.

    The offset includes those of earlier corrections, so it only grows.
    """

    at_us: int
    offset_us: int
    last_expiry_us: int = 0
    """The last expiry, in group time, of the runs that had closed before the clocks went wrong."""


class ClockCorrections(msgspec.Struct, frozen=True, array_like=True):
    """All corrections of a group, oldest first. Without any, group time is real time."""

    entries: tuple[ClockCorrection, ...] = ()

    @property
    def offset_us(self) -> int:
        """By how much group time is ahead of real time now."""
        return self.entries[-1].offset_us if self.entries else 0

    def real_us(self, group_us: int) -> int:
        """Return the real time of a group time. It never decreases as that grows.

        A time from before a correction that would lie after it counts as just before it.
        """
        latest_us = LATEST_US
        for entry in reversed(self.entries):
            if group_us >= entry.at_us:
                return min(group_us - entry.offset_us, latest_us)
            latest_us = min(latest_us, entry.at_us - entry.offset_us - 1)
        return min(group_us, latest_us)

    def first_group_us(self, real_us: int) -> int:
        """Return the first group time whose real time is at least `real_us`."""
        for entry in reversed(self.entries):
            if real_us + entry.offset_us >= entry.at_us:
                return real_us + entry.offset_us
        return real_us

    def last_group_us(self, real_us: int) -> int:
        """Return the last group time whose real time is at most `real_us`."""
        return self.first_group_us(real_us + 1) - 1


NO_CORRECTIONS: Final = ClockCorrections()


def lead_text(ahead_us: int) -> str:
    """Return how far a time is ahead, for an operator: "45 s", "6.0 h"."""
    seconds = ahead_us / 1e6
    for size, unit in _UNITS:
        if seconds >= 2 * size:
            return f"{seconds / size:,.1f} {unit}"
    return f"{seconds:.0f} s"
