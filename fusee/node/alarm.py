"""The one timer of the node's thread."""

from collections.abc import Callable
lazy import asyncio

from fusee.base.clock import FOREVER_NS, Clock

SLACK_NS = 1_000_000
"""Added to every delay: uvloop counts whole milliseconds, and may ring up to one too early."""


class Alarm:
    """Rings once, at the earliest time that was set since it last rang.

    It rings only after the loop has read every socket that was ready at that time (GN-6).
    """

    def __init__(
        self, loop: asyncio.AbstractEventLoop, clock: Clock, ring: Callable[[int], None]
    ) -> None:
        """`ring` receives the number of nanoseconds by which the thread woke late."""
        self._loop = loop
        self._clock = clock
        self._ring = ring
        self._due_ns = FOREVER_NS
        self._timer: asyncio.TimerHandle | None = None

    def set(self, due_ns: int) -> None:
        """Ring at a monotonic time, unless an earlier time is set already."""
        if due_ns >= self._due_ns:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._due_ns = due_ns
        now_ns = self._clock.monotonic_ns()
        delay_ns = max(0, due_ns - now_ns) + SLACK_NS
        self._timer = self._loop.call_later(delay_ns / 1e9, self._expire, now_ns + delay_ns)

    def _expire(self, expected_ns: int) -> None:
        late_ns = max(0, self._clock.monotonic_ns() - expected_ns)
        # Two iterations later, the loop has read every socket that is ready now.
        self._loop.call_soon(self._loop.call_soon, self._finish, late_ns)

    def _finish(self, late_ns: int) -> None:
        self._due_ns = FOREVER_NS
        self._ring(late_ns)
