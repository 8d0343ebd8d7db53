"""Start work at planned times, whether or not earlier work has ended. This module needs Linux."""

from __future__ import annotations

import asyncio
import ctypes
import os
import time
from array import array
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from pathlib import Path

from bench.harness.raw import RawWrites

TICK_S = 0.002
"""The loop is woken at least this often, to see whether it is blocked."""
RUN_WRITES = 4
"""The durable writes that a run of three steps waits for, one after the other."""
_TFD_TIMER_ABSTIME = 1


class ExactTimer:
    """A timer of the kernel for the running loop. Those of asyncio fire up to 1 ms late."""

    def __init__(self, callback: Callable[[], None]) -> None:
        self._libc = ctypes.PyDLL(None)  # CDLL would release the interpreter lock at each call.
        self._fd = self._libc.timerfd_create(time.CLOCK_MONOTONIC, os.O_CLOEXEC)
        self.due_s = 0.0
        asyncio.get_running_loop().add_reader(self._fd, callback)

    def set(self, due_s: float) -> None:
        """Fire at a time of the monotonic clock. The callback must set the timer again."""
        self.due_s = due_s
        once = (ctypes.c_long * 4)(0, 0, *divmod(round(due_s * 1e9), 10**9))
        self._libc.timerfd_settime(self._fd, _TFD_TIMER_ABSTIME, once, None)

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._fd)
        os.close(self._fd)


class Timings:
    """What a load measured. Arrays give the garbage collector nothing to scan."""

    def __init__(self) -> None:
        self.planned_s = array("d")
        self.took_ms = array("d")
        """From each planned start to the end of its work."""
        self.block_ms = 0.0
        """The longest delay of the timer."""

    def during(self, spans: Sequence[tuple[float, float]]) -> list[float]:
        """Return the latencies of the work that was due within one of the spans."""
        pairs = zip(self.planned_s, self.took_ms, strict=True)
        return [ms for at, ms in pairs if any(began <= at < ended for began, ended in spans)]


async def offer(work: Callable[[], Awaitable[object]], offsets_s: Sequence[float]) -> Timings:
    """Start the work at each of the ascending offsets from now, and wait until all has ended."""
    timings, tasks, has_started_all = Timings(), asyncio.TaskGroup(), asyncio.Event()
    left = deque(offsets_s)

    async def timed(planned_s: float) -> None:
        await work()
        timings.took_ms.append((time.monotonic() - planned_s) * 1000)
        timings.planned_s.append(planned_s)

    def start_due() -> None:
        now_s = time.monotonic()
        timings.block_ms = max(timings.block_ms, (now_s - timer.due_s) * 1000)
        while left and began_s + left[0] <= now_s:
            tasks.create_task(timed(began_s + left.popleft()))
        if left:
            timer.set(min(now_s + TICK_S, began_s + left[0]))
        else:
            timer.set(now_s + TICK_S)
            has_started_all.set()

    with closing(ExactTimer(start_due)) as timer:
        async with tasks:
            began_s = time.monotonic()
            timer.set(began_s)
            await has_started_all.wait()
    return timings


def floor_ms(place: Path, offsets_s: Sequence[float]) -> list[float]:
    """Return the latencies of runs that need only their raw writes, and share those."""
    left, took_ms = deque(offsets_s), list[float]()
    # The open runs, grouped by the number of writes that they still need.
    stages = deque(list[float]() for _ in range(RUN_WRITES - 1))
    with RawWrites(place) as raw:
        began_s = time.monotonic()
        while len(took_ms) < len(offsets_s):
            if not any(stages):
                time.sleep(max(0, began_s + left[0] - time.monotonic()))
            stages.append([])
            while left and began_s + left[0] <= time.monotonic():
                stages[-1].append(began_s + left.popleft())
            raw.write(1)
            took_ms += [(time.monotonic() - planned_s) * 1000 for planned_s in stages.popleft()]
    return took_ms
