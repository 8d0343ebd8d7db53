"""Start sync steps only as fast as the node's thread stays on time (ST-10).

Sync steps share the interpreter lock with the node's thread. Enough of them that compute keep it
from sending heartbeats, and the backups then depose the primary. Nothing tells in advance whether
a function computes or waits, so steps start a few at a time, with a measurement in between:

    start up to BURST steps ──> measure the lag ──┬── on time: start the next ones
                                                  └── late: start none, and measure again later

A measurement takes about 5 ms when the steps wait for I/O, so 32 of them run after some 40 ms.

On a busy machine the node's thread is late whatever the steps do, and fewer steps would not help
it. So a measurement counts as late only if this process's threads have used the CPU meanwhile.
"""

from collections import Counter
from collections.abc import Callable
lazy import asyncio

lazy from fusee.base.clock import Clock

type MeasureLag = Callable[[Callable[[int], None]], None]

BURST = 4
"""How many more steps may start after a measurement that was on time."""
LAG_NS_MAX = 20_000_000
"""A longer measurement is late. A handful of threads that compute is enough to cause one."""
CPU_NS_MAX = LAG_NS_MAX // 2
"""Threads that use no more CPU time than this during a measurement are not the cause of its lag."""
RETRY_S = 0.02
"""The pause after a late measurement."""
RECOVERY_MEASUREMENTS = 2
"""How many in a row must be on time after a late one. A single one may be luck."""


class LagAdmission:
    """Decides whether one more sync step may start. Use it on the application's loop."""

    def __init__(
        self,
        measure: MeasureLag,
        cpu_ns: Callable[[], int],
        loop: asyncio.AbstractEventLoop,
        clock: Clock,
        on_room: Callable[[], None],
    ) -> None:
        """`on_room` is called when a step that was refused should ask again."""
        self._measure = measure
        self._cpu_ns = cpu_ns
        self._began_cpu_ns = 0
        """The CPU time at the start of the last measurement."""
        self._loop = loop
        self._monotonic_ns = clock.monotonic_ns
        self._on_room = on_room
        self._credit = BURST
        self._vacated: Counter[str] = Counter()
        """By step name, the places left by steps that ended while others waited."""
        self._owed = 0
        """How many measurements must still be on time before another step starts."""
        self._asked_ns: int | None = None
        """When the measurement under way was asked for."""

    def admit(self, name: str, *, is_alone: bool) -> bool:
        """Return whether a step may start now, and count it if so.

        A step that `is_alone` always may, so that runs make progress whatever causes the lag.
        """
        if is_alone:
            return True
        if self._asked_ns is None:
            self._asked_ns = self._monotonic_ns()
            # Measure after the steps of this iteration have started, to include their load.
            pause_s = RETRY_S if self._owed == RECOVERY_MEASUREMENTS else 0
            self._loop.call_later(pause_s, self._begin_measurement)
        if self._owed or self._is_late(self._monotonic_ns() - self._asked_ns):
            return False
        if self._vacated[name]:
            self._vacated[name] -= 1
        elif self._credit:
            self._credit -= 1
        else:
            return False
        return True

    def ended(self, name: str, *, others_wait: bool) -> None:
        """Note the end of a step. A waiting call of the same function may take its place.

        That adds no load, and a stream of short steps need not wait for measurements.
        """
        if others_wait:
            self._vacated[name] += 1
        else:
            self._vacated.clear()

    def _begin_measurement(self) -> None:
        self._began_cpu_ns = self._cpu_ns()
        self._measure(self._measured)

    def _is_late(self, lag_ns: int) -> bool:
        return lag_ns > LAG_NS_MAX and self._cpu_ns() - self._began_cpu_ns > CPU_NS_MAX

    def _measured(self, lag_ns: int) -> None:
        self._asked_ns = None
        self._credit = BURST
        if self._is_late(lag_ns):
            self._owed = RECOVERY_MEASUREMENTS
            self._vacated.clear()
        elif self._owed:
            self._owed -= 1
        self._on_room()
