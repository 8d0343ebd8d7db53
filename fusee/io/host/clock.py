"""The real clock: the only place where production code reads time.

Its monotonic time goes on while the machine sleeps. A primary that wakes would else still have the
right to act that it had a day ago (GN-4), and to an engine the wall clock would seem to jump.
"""

from __future__ import annotations

import sys
import time
from functools import partial


class SystemClock:
    """`fusee.base.clock.Clock` by the operating system."""

    __slots__ = ()

    def wall_us(self) -> int:
        """Microseconds since 1970 by the wall clock, which may step back."""
        return time.time_ns() // 1000

    # No functions of ours: a Python frame less on every turn.
    if sys.platform == "win32":
        monotonic_ns = staticmethod(time.monotonic_ns)
    else:
        # On macOS CLOCK_MONOTONIC goes on as well, though `time.monotonic` does not.
        monotonic_ns = staticmethod(
            partial(time.clock_gettime_ns, getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))
        )
