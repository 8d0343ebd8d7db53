"""The clock interface. Code below the `io` layer never reads the system's clock itself."""

from typing import Final, Protocol

FOREVER_NS: Final = 1 << 62
"""A monotonic time that never comes. A standalone node's proof of quorum expires then."""


class Clock(Protocol):
    """A source of time. The real one is in `fusee.io.host.clock`; simulators supply their own."""

    def wall_us(self) -> int:
        """Microseconds since 1970 by the wall clock, which may step back."""
        ...

    def monotonic_ns(self) -> int:
        """Nanoseconds since some fixed instant; never steps back."""
        ...
