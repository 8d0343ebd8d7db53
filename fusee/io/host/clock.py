"""The system clock.

Its monotonic time keeps counting while the machine is suspended. Otherwise a primary would wake
with its old right to act intact (GN-4), and the engine would see the wall clock jump.
"""

import sys
import time
from functools import partial


class SystemClock:
    """Implements `fusee.base.clock.Clock` with the operating system's clocks."""

    __slots__ = ()

    def wall_us(self) -> int:
        """Microseconds since 1970 by the wall clock, which may step back."""
        return time.time_ns() // 1000

    # Bind the C function directly, which saves a Python frame on every turn.
    if sys.platform == "win32":
        monotonic_ns = staticmethod(time.monotonic_ns)
    else:
        # On macOS, CLOCK_MONOTONIC counts during sleep, although `time.monotonic` does not.
        monotonic_ns = staticmethod(
            partial(time.clock_gettime_ns, getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))
        )
