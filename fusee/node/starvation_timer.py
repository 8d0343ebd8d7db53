"""Measure for how long a server's machine has been too slow to serve its workers (PG-9).

Such a server still sends heartbeats, and answers everything in the end. But a call passes through
its two threads many times, so it takes longer than any caller waits.

A probe goes to the server's loop and back to the node's. A server that is merely busy delays only
the first half, and its successor would be just as busy.
"""

from functools import partial
from typing import Final

lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake

SLOW_NS: Final = 250_000_000
"""A probe that takes this long is slow."""
COUNTED_NS_MAX: Final = 2_500_000_000
"""The most that one probe adds, so that a single pause decides nothing."""
NODE_SHARE: Final = 0.05
"""The node's thread must have caused at least this part of the delay."""


class StarvationTimer:
    """Times the slow probes in a row. Use it on the node's thread."""

    def __init__(self, wake_engine: Wake, wake_node: Wake, clock: Clock) -> None:
        self._wake_engine = wake_engine
        self._wake_node = wake_node
        self._clock = clock
        self._is_probing = False
        self._slow_ns = self._node_ns = 0

    @property
    def starved_ns(self) -> int:
        """For how long every probe has been slow, or 0 if the node's thread is not affected."""
        return self._slow_ns if self._node_ns >= NODE_SHARE * self._slow_ns else 0

    def poll(self) -> None:
        """Send a probe, unless one is under way."""
        if not self._is_probing:
            self._is_probing = True
            self._wake_engine(partial(self._turn_back, self._clock.monotonic_ns()))

    def _turn_back(self, sent_ns: int) -> None:
        self._wake_node(partial(self._arrive, sent_ns, self._clock.monotonic_ns()))

    def _arrive(self, sent_ns: int, turned_ns: int) -> None:
        now_ns, self._is_probing = self._clock.monotonic_ns(), False
        if now_ns - sent_ns < SLOW_NS:
            self._slow_ns = self._node_ns = 0
            return
        self._slow_ns += min(now_ns - sent_ns, COUNTED_NS_MAX)
        self._node_ns += now_ns - turned_ns
        self.poll()
