"""The timers of all runs: sleeps, wait timeouts and retry delays. `scheduler` fires them.

Overdue timers fire in (due, shard, run, position) order, even after a long stop, so two processes
that recover the same log fire them in the same order.
"""

from heapq import heapify, heappop, heappush
from typing import NamedTuple

REBUILD_SIZE_MIN = 64
GRACE_POSITION = 0
"""The position of the timer that ends the wait of a finishing run for its steps."""
PARKED_POSITION = -1
"""The position of the timer that wakes a parked run. Operations have positions from 1."""
PREFETCH_POSITION = -2
"""The position of the timer that reads the next due parked runs from the store."""
CONTROL_POSITION = -4
"""The position of the timer for a run's delayed start, its deadline and its grace period."""
QUEUES_POSITION = -5
"""The position of the timer that admits queued runs."""
RELOAD_POSITION = -6
"""The position of the timer that loads a run again after a slow turn."""
TRIAL_POSITION = -18
"""The position of the timer that checks the runs that are suspected of a crash loop."""


class TimerKey(NamedTuple):
    """Identifies a timer. Overdue timers fire in the sort order of this tuple."""

    due_us: int
    shard: int
    workflow_id: str
    ordinal: int
    position: int


class Timers:
    """A heap with lazy deletion. A cancelled timer leaves `live` at once, and the heap later."""

    __slots__ = ("_heap", "live")

    def __init__(self) -> None:
        self._heap: list[TimerKey] = []
        self.live: set[TimerKey] = set()
        """Timers that are armed."""

    def __len__(self) -> int:
        return len(self.live)

    def add(self, key: TimerKey) -> None:
        """Arm a timer. Idempotent."""
        if key not in self.live:
            self.live.add(key)
            heappush(self._heap, key)

    def cancel(self, key: TimerKey) -> None:
        """Disarm a timer. Idempotent."""
        self.live.discard(key)
        if len(self._heap) > REBUILD_SIZE_MIN and len(self._heap) > 2 * len(self.live):
            self._heap = [k for k in self._heap if k in self.live]
            heapify(self._heap)

    def clear(self) -> None:
        """Disarm all timers."""
        self.live.clear()
        self._heap.clear()

    def next_due_us(self) -> int | None:
        """Return when the next timer is due, None when none is armed."""
        while self._heap and self._heap[0] not in self.live:
            heappop(self._heap)
        return self._heap[0].due_us if self._heap else None

    def pop_due(self, now_us: int) -> TimerKey | None:
        """Take the next timer that is due, None when there is none."""
        due_us = self.next_due_us()
        if due_us is None or due_us > now_us:
            return None
        key = heappop(self._heap)
        self.live.discard(key)
        return key
