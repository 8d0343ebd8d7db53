"""Virtual time: a queue of events, run in order of their due times.

Time is an integer number of microseconds and jumps to the next event, so a month costs no more than
a millisecond. Events with the same time run in the order in which they were scheduled. A seed may
shuffle them instead, because a real machine does not guarantee that order.
"""

from collections.abc import Callable, Iterable
from heapq import heapify, heappop, heappush
from typing import Protocol
lazy from random import Random

import msgspec

START_US = 1_750_000_000_000_000
"""The start of every simulation: 15 June 2025, in microseconds since 1970."""


class Event(msgspec.Struct, eq=False):
    """A scheduled callback, which can be cancelled."""

    due_us: int
    happen: Callable[[], None] | None

    def cancel(self) -> None:
        """Cancel the event. It stays in the heap and is skipped."""
        self.happen = None


class Timetable(Protocol):
    """The time source of a process's timers and threads.

    This is the `Scheduler`, unless the machine can be suspended.
    """

    @property
    def now_us(self) -> int:
        """The current time."""
        ...

    def at(self, due_us: int, happen: Callable[[], None]) -> Event:
        """Schedule a callback at a time, or now if that time has passed."""
        ...

    def after(self, delay_us: int, happen: Callable[[], None]) -> Event:
        """Schedule a callback after a delay."""
        ...


class Scheduler:
    """The virtual clock and event queue of a simulation."""

    def __init__(self, tie_break: Random | None = None) -> None:
        self.now_us = START_US
        self.events_run = 0
        self._heap: list[tuple[int, float, int, Event]] = []
        self._asked = 0
        self._tie_break = tie_break
        self._interrupt: BaseException | None = None

    def at(self, due_us: int, happen: Callable[[], None]) -> Event:
        """Schedule a callback at a time, or now if that time has passed."""
        event = Event(due_us if due_us > self.now_us else self.now_us, happen)
        self._asked += 1
        key = 0.0 if self._tie_break is None else self._tie_break.random()
        heappush(self._heap, (event.due_us, key, self._asked, event))
        return event

    def after(self, delay_us: int, happen: Callable[[], None]) -> Event:
        """Schedule a callback after a delay."""
        return self.at(self.now_us + delay_us, happen)

    def postpone(self, events: Iterable[Event], time_us: int) -> None:
        """Delay the given events by `time_us`."""
        for event in events:
            event.due_us += time_us
        self._heap[:] = [(event.due_us, key, asked, event) for _, key, asked, event in self._heap]
        heapify(self._heap)

    def interrupt(self, error: BaseException) -> None:
        """Stop the simulation: `run_next` raises this error from now on.

        This is for errors from outside the simulation, such as a test timeout. They are first
        raised wherever the code happens to be, and user code may catch them there.
        """
        self._interrupt = error

    def spend(self, time_us: int) -> None:
        """Advance time within an event, as a blocking call would."""
        self.now_us += time_us

    def skip(self, time_us: int) -> bool:
        """Advance time unless an event is due in the interval. Return whether time advanced."""
        if self._heap and self._heap[0][0] <= self.now_us + time_us:
            return False
        self.now_us += time_us
        return True

    def next_due_us(self) -> int | None:
        """Return the time of the next event, or None if there is none."""
        heap = self._heap
        while heap and heap[0][3].happen is None:
            heappop(heap)
        return heap[0][0] if heap else None

    def run_next(self) -> bool:
        """Advance to the next event and run it. Return False if there is none."""
        if self._interrupt is not None:
            raise self._interrupt
        heap = self._heap
        while heap:
            due_us, _, _, event = heappop(heap)
            happen, event.happen = event.happen, None
            if happen is not None:
                self.now_us = due_us if due_us > self.now_us else self.now_us
                self.events_run += 1
                happen()
                return True
        return False
