"""Work beside the owner's loop lets that run, but not for most of the time.

A loop that comes back from its disk needs the GIL for some 100 µs, and would wait 5 ms for it. So
who works beside it pauses each 300 µs. But a loop that computes keeps the GIL until somebody takes
it: beside one, 20,000 rows of the run store took twelve times as long as alone, in 1,300 pauses.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

PAUSE_S = 0.00005
"""What another thread needs to wake up and take the GIL."""
TAKEN_S = 0.004
"""Who has kept the GIL for so long did not give it back. Python shares it between him and who works
here, without pauses."""
TAKEN_PARTS = 9


class GilYielder:
    """Lets the owner's thread run. Called now and then by the one thread that works beside it."""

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
        # As long as the loop had it, so that it waits no longer than it takes itself.
        self._not_before = ended + (took if took < TAKEN_S else TAKEN_PARTS * took)
