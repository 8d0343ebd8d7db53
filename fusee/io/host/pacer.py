"""Pace the background threads of an engine, so that they delay no run.

A background thread competes with the runs for the interpreter lock (GIL) and for the disk. So it
works in small pieces, and calls its engine's `Pacer` between them.
"""

import time
from collections.abc import Callable

from fusee.base.limits import KIB

PIECE_BYTES = 128 * KIB
"""How much a job flushes at once. A write of the log may have to wait for that."""
PAUSE_S = 0.00005
"""The time that another thread needs to wake up and take the GIL."""
TAKEN_S = 0.004
"""A pause this long means that the other thread is CPU-bound and did not return the GIL.

The job then skips its pauses for a while, and leaves the sharing to Python.
"""
TAKEN_PARTS = 9
WORK_S = 0.00015
"""The shortest time between two pauses."""
HURRIED_WORK_S = 0.0006
"""The same for a job in a hurry. Each pause costs about 30 µs of CPU time, and 100 µs in all."""
POLL_S = 0.001
"""How often a waiting job asks whether the engine is idle. Each time takes the GIL."""
WAIT_S_MAX = 0.02
"""The longest wait for an idle engine."""
WAIT_PARTS = 6
"""Each second of work while the engine is idle allows this many seconds of waiting."""
REST_PARTS = 2
"""After a flush, the disk is left to the log for this many times as long."""
REST_S_MAX = 0.01


class Pacer:
    """Makes background jobs work while their engine is idle, without starving them (RS-21).

    Any thread may call it. Its fields have no lock, because a lost update only changes one pause.
    """

    def __init__(
        self,
        sleep: Callable[[float], object] = time.sleep,
        clock: Callable[[], float] = time.perf_counter,
    ) -> None:
        self.sleep = sleep
        self.is_busy: Callable[[], bool] = bool
        """Returns whether the engine is working on a run. The engine sets it when it opens."""
        self._clock = clock
        self._not_before = self._resumed = 0.0
        self._wait_left_s = WAIT_S_MAX
        self._was_idle = True

    def pause(self, is_hurried: Callable[[], bool] = bool) -> None:
        """Give the GIL to the engine, and wait until it is idle unless the job `is_hurried`.

        Call this at least every 200 µs. A loop that returns from a disk write needs the GIL for
        about 100 µs, and would otherwise wait 5 ms for it. But a CPU-bound loop keeps the GIL after
        every pause, which made 20,000 rows of the run store take twelve times as long. So pauses
        that turn out long become rare.
        """
        begun = self._clock()
        if begun < self._not_before:
            return
        self.sleep(PAUSE_S)
        now = yielded = self._clock()
        if self._was_idle:
            earned_s = WAIT_PARTS * (begun - self._resumed)
            self._wait_left_s = min(WAIT_S_MAX, self._wait_left_s + earned_s)
        deadline = now + self._wait_left_s
        while (is_busy := self.is_busy()) and now < deadline and not is_hurried():
            self.sleep(POLL_S)
            now = self._clock()
        self._wait_left_s, self._was_idle, self._resumed = deadline - now, not is_busy, now
        took = yielded - begun if now == yielded else 0.0
        # Run for at least as long as the loop just did.
        work_s = HURRIED_WORK_S if is_hurried() else WORK_S
        self._not_before = now + max(work_s, took if took < TAKEN_S else TAKEN_PARTS * took)

    def flush(self, flush: Callable[[], object]) -> None:
        """Call a function that keeps the disk busy, and then leave the disk to the log."""
        self.pause()
        begun = self._clock()
        flush()
        self.sleep(min(REST_S_MAX, REST_PARTS * (self._clock() - begun)))


class NoPacer(Pacer):
    """Never waits. It serves simulations, and work that has no engine beside it."""

    def __init__(self) -> None:
        super().__init__(sleep=lambda _: None, clock=lambda: 0.0)

    def pause(self, is_hurried: Callable[[], bool] = bool) -> None:
        """Return at once."""
