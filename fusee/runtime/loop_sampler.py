"""Sample from one further thread for how long the application's loop has not answered.

The sampler only measures. `Watchdog` and `HangMonitor` decide what follows from a blocked loop.
"""

import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass

from fusee.io.host.frames import frame_of
from fusee.io.host.loop_probe import LoopProbe
lazy from fusee.io.host.environment import Environment, PeriodicCheck
lazy from fusee.io.host.wakeup import Wake

_STOPS = {"bdb": "user_", "pdb": "interaction"}
"""For each module, how the names of the functions begin that it calls to wait for the user."""


@dataclass(slots=True, eq=False)
class LoopWatch:
    """One policy's view of the loop. The sampler calls `on_sample` in its thread."""

    on_sample: Callable[[], None]
    period_s: float
    waited_s: float = 0.0
    """How much of the period has passed."""
    silent_samples: int = 0
    """How many samples in a row have found the loop silent. Unlike the time, this does not grow
    while the process is suspended, when the loop has no chance to answer."""


class LoopSampler:
    """Has a thread while somebody watches. Create and change it on the loop's thread."""

    def __init__(self, environment: Environment, wake: Wake) -> None:
        self._environment = environment
        self._probe = LoopProbe(wake, environment.clock)
        self._watches: tuple[LoopWatch, ...] = ()
        self._check: PeriodicCheck | None = None
        self._period_s = 0.0
        self.owner = threading.get_ident()
        """The thread of the loop."""
        self.silent_ms = 0.0
        """For how long the loop had not answered at the last sample."""
        self.is_debugged = False
        """Whether a debugger was pausing the loop then. That does not count as silence (T-12)."""

    def add(self, watch: LoopWatch) -> None:
        """Begin to call a watch, once in each of its periods."""
        self._follow((*self._watches, watch))

    def remove(self, watch: LoopWatch) -> None:
        """Stop calling a watch."""
        self._follow(tuple(other for other in self._watches if other is not watch))

    def _follow(self, watches: tuple[LoopWatch, ...]) -> None:
        self._watches = watches
        period_s = min((watch.period_s for watch in watches), default=0.0)
        if period_s != self._period_s:
            if self._check is not None:
                self._check.close()
            self._period_s, start = period_s, self._environment.start_periodic_check
            self._check = start(self.sample, period_s, "fusee-sampler") if watches else None

    def sample(self) -> None:
        """Take one sample, and pass it to each watch whose period has passed."""
        self.is_debugged = is_debugged(self.owner)
        self.silent_ms = self._probe.poll()
        for watch in self._watches:
            if self.is_debugged or not self.silent_ms:
                watch.silent_samples = 0
            watch.waited_s += self._period_s
            if watch.waited_s >= watch.period_s:
                watch.waited_s -= watch.period_s
                watch.silent_samples += bool(self.silent_ms) and not self.is_debugged
                watch.on_sample()


def is_debugged(thread_id: int) -> bool:
    """Return whether a debugger is, or may just have been, pausing a thread."""
    # pydevd, which is inside debugpy and PyCharm, pauses the watchdog's thread as well. So its
    # pauses cannot be seen, and the whole time in which an editor is connected counts as one.
    find_pydevd = getattr(sys.modules.get("pydevd"), "get_global_debugger", None)
    if find_pydevd is not None and (pydevd := find_pydevd()) is not None:
        is_dap = "debugpy" in sys.modules  # It can listen without a client.
        if not is_dap or pydevd.is_attached():
            return True
    if "bdb" not in sys.modules:
        return False
    frame = frame_of(thread_id)
    while frame is not None and (caller := frame.f_back) is not None:
        # `bdb` calls `user_line` and its like to stop. A post-mortem session begins in `pdb`.
        stop = _STOPS.get(caller.f_globals.get("__name__", ""))
        if stop is not None and frame.f_code.co_name.startswith(stop):
            return True
        frame = caller
    return False
