"""Check what workflow code and retention make of the time, against the true time (TM-3 to TM-8)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

SLACK_US: Final = 3_000_000
"""How far a corrected time may be from the true one: clocks may differ, and failovers take time."""


class RealTimeChecker:
    """Compares the times that runs report with the true time. All times are in microseconds."""

    def __init__(self, blame: Callable[[str], None]) -> None:
        self._blame = blame

    def on_readings(self, run: str, times_us: Sequence[int]) -> None:
        """A run has read these times, in this order (TM-5)."""
        if list(times_us) != sorted(times_us):
            self._blame(f"the time of {run} went back (TM-5)")

    def on_corrected_time(self, what: str, time_us: int, first_us: int, last_us: int) -> None:
        """Something has a time that lies, after a correction, between two true times (TM-4)."""
        if not first_us - SLACK_US <= time_us <= last_us + SLACK_US:
            self._blame(f"{what} is {(time_us - first_us) / 1e6:.1f} s from the true time (TM-4)")

    def on_woken(self, run: str, date_us: int, now_us: int) -> None:
        """A sleep until a date has ended after a correction, at the true time `now_us` (TM-6)."""
        if now_us < date_us - SLACK_US:
            self._blame(f"{run} woke {(date_us - now_us) / 1e6:.1f} s before its date (TM-6)")

    def on_kept(self, wanted: Iterable[str], found: Iterable[str]) -> None:
        """The retention of the `wanted` runs has not truly passed (TM-3, TM-7)."""
        for run in sorted(set(wanted) - set(found)):
            self._blame(f"{run} was deleted before its retention had passed (TM-3, TM-7)")

    def on_scheduled(self, times_us: Sequence[int]) -> None:
        """A schedule has started one run for each of these times (TM-8)."""
        if len(set(times_us)) != len(times_us):
            self._blame("a schedule has fired twice for one time (TM-8)")
