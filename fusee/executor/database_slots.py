"""Keep the transactional steps that wait for their database from blocking other steps (DB-15).

An attempt that waits for its database *lends* its slot, so that the runner may start another step.
It keeps its thread, because a driver may be blocked in a call that nothing can end. Meanwhile, the
attempts of that database must not take the lent slots, and so further ones are *held*.
"""

from collections import deque
from collections.abc import Callable

from fusee.base.limits import STEP_THREADS_PER_SLOT_MAX
lazy from fusee.executor.attempt import Attempt


class Slots:
    """The slots of one kind of step: those for threads, or those for async functions."""

    def __init__(self, size: int, queue: deque[Attempt], on_change: Callable[[int], None]) -> None:
        """`queue` is where the runner's attempts wait. `on_change` gets the new number of slots."""
        self.size, self.queue = size, queue
        self._on_change = on_change
        self._lenders: set[Attempt] = set()

    def set_lent(self, attempt: Attempt, *, is_lent: bool) -> None:
        """Lend the slot of an attempt, or take it back."""
        if not is_lent:
            self._lenders.discard(attempt)
        elif len(self._lenders) < self.size * (STEP_THREADS_PER_SLOT_MAX - 1):
            self._lenders.add(attempt)
        self._on_change(self.size + len(self._lenders))


class DatabaseSlots:
    """The attempts of one `Database`. Use it on the application's loop."""

    def __init__(self, slots: Slots) -> None:
        self._slots = slots
        self._running: set[Attempt] = set()
        self._waiting: dict[Attempt, None] = {}
        """Those of the running attempts that wait for the database, the earliest first."""
        self.held: deque[Attempt] = deque()

    def holds(self, attempt: Attempt) -> bool:
        """Keep an attempt, and return True, if this database must not get another slot now."""
        if not self._waiting or len(self._running) < self._slots.size:
            attempt.task.waits_for = ""
            return False
        attempt.task.waits_for = next(iter(self._waiting)).task.waits_for
        self.held.append(attempt)
        return True

    def began(self, attempt: Attempt) -> None:
        """Count an attempt whose function is running."""
        self._running.add(attempt)

    def update(self, attempt: Attempt) -> None:
        """Note that an attempt has begun or ceased to wait for the database."""
        is_waiting = attempt in self._running and bool(attempt.task.waits_for)
        if is_waiting:
            self._waiting[attempt] = None
        else:
            self._waiting.pop(attempt, None)
        self._slots.set_lent(attempt, is_lent=is_waiting)
        if not self._waiting:
            self._release(len(self.held))

    def ended(self, attempt: Attempt) -> None:
        """Give the place of an attempt whose function has ended to a held one."""
        self._running.discard(attempt)
        if attempt in self._waiting:
            self.update(attempt)
        self._release(min(1, len(self.held)))

    def _release(self, count: int) -> None:
        """Put the oldest held attempts back at the head of the queue, where they came from."""
        for attempt in reversed([self.held.popleft() for _ in range(count)]):
            attempt.task.waits_for = ""
            self._slots.queue.appendleft(attempt)
