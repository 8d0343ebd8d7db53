"""Share the interpreter lock (GIL) between an event loop and other threads.

CPython lets a busy thread keep the GIL for 5 ms, which is far longer than a commit should take.
`GilYielder` makes a background job give it up sooner. `SwitchInterval` shortens the interval for
the whole process.
"""

from __future__ import annotations

import sys
import time
from threading import Lock
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


PAUSE_S = 0.00005
"""The time that another thread needs to wake up and take the GIL."""
TAKEN_S = 0.004
"""A pause this long means that the other thread is CPU-bound and did not return the GIL.

The job then skips its pauses for a while, and leaves the sharing to Python.
"""
TAKEN_PARTS = 9
SHORT_S = 0.0005


class GilYielder:
    """Lets the owner's thread take the GIL. One background thread calls it about every 300 µs.

    A loop that returns from a disk write needs the GIL for about 100 µs, and would otherwise wait 5
    ms for it. But a CPU-bound loop keeps the GIL after every pause, which made 20,000 rows of the
    run store take twelve times as long. So the pauses back off when they turn out long.
    """

    __slots__ = ("_clock", "_not_before", "_sleep")

    def __init__(
        self,
        sleep: Callable[[float], object] = time.sleep,
        clock: Callable[[], float] = time.perf_counter,
    ) -> None:
        self._sleep = sleep
        self._clock = clock
        self._not_before = 0.0

    def __call__(self) -> None:
        begun = self._clock()
        if begun < self._not_before:
            return
        self._sleep(PAUSE_S)
        ended = self._clock()
        took = ended - begun
        # Run for at least as long as the loop just did before pausing again.
        self._not_before = ended + (took if took < TAKEN_S else TAKEN_PARTS * took)


class SwitchInterval:
    """Keeps the process's thread switch interval at 0.5 ms or less while it has holders.

    A node's thread needs the GIL for about 50 us per message, several times per commit. With the
    default interval and a CPU-bound application, each commit would take 15 ms or more.
    """

    def __init__(self) -> None:
        self._lock = Lock()
        self._holders = 0
        self._before_s = 0.0

    def hold(self) -> None:
        """Shorten the interval until the matching `release`."""
        with self._lock:
            if self._holders == 0:
                self._before_s = sys.getswitchinterval()
                sys.setswitchinterval(min(SHORT_S, self._before_s))
            self._holders += 1

    def release(self) -> None:
        """Restore the interval after the last holder, unless the application has changed it."""
        with self._lock:
            assert self._holders > 0, "released more often than held"
            self._holders -= 1
            is_ours = sys.getswitchinterval() == min(SHORT_S, self._before_s)
            if self._holders == 0 and is_ours:
                sys.setswitchinterval(self._before_s)


SWITCH_INTERVAL = SwitchInterval()
"""The only instance, because the interval is a setting of the whole interpreter."""
