"""The time of a process whose machine may be suspended.

Its loops, threads and writes use CLOCK_MONOTONIC, which stops during a suspension. The wall clock
continues, and so does CLOCK_BOOTTIME, which is Fusee's monotonic time (`fusee/io/host/clock.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.testing.world.scheduler import Event, Scheduler


class Uptime:
    """Implements `fusee.testing.world.scheduler.Timetable`."""

    def __init__(self, scheduler: Scheduler) -> None:
        self.wakes_us = 0
        """The true time at which the last suspension ends."""
        self._scheduler = scheduler
        self._slept_us = 0
        self._events: list[Event] = []

    @property
    def now_us(self) -> int:
        """The true time, without that of all suspensions."""
        return max(self._scheduler.now_us, self.wakes_us) - self._slept_us

    def at(self, due_us: int, happen: Callable[[], None]) -> Event:
        """Let something happen at a time of this clock."""
        return self.after(max(0, due_us - self.now_us), happen)

    def after(self, delay_us: int, happen: Callable[[], None]) -> Event:
        """Let something happen when the machine has been up for so much longer."""
        now_us = self._scheduler.now_us
        from_us = now_us if now_us > self.wakes_us else self.wakes_us
        event = self._scheduler.at(from_us + delay_us, happen)
        self._events.append(event)
        return event

    def stop(self, time_us: int) -> None:
        """Stand still for a while, or for so much longer."""
        self.wakes_us = max(self._scheduler.now_us, self.wakes_us) + time_us
        self._slept_us += time_us
        self._events = [event for event in self._events if event.happen is not None]
        self._scheduler.postpone(self._events, time_us)
