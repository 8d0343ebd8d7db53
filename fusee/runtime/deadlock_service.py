"""The service that has the primary search its queues for deadlocks (QU-16, QU-17)."""

from collections.abc import Callable
lazy import asyncio

from fusee.runtime.service import Service
lazy from fusee.base.clock import Clock
lazy from fusee.engine.core import Core, RunQueues
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.journal.pieces import Scan

PAUSE_S = 2.0
"""The pause before a search. An engine that commits nothing does not search."""
LENDING_PAUSE_S = 0.05
"""The pause while slots are being lent, because the runs of a backlog then deadlock in turn."""
PIECES_MAX, PAUSE_FACTOR = 100, 20
"""After so many pieces, a search pauses for this many times as long as they have taken."""


class DeadlockService(Service):
    """Runs one search at a time, in slices, and logs each new deadlock."""

    def __init__(
        self,
        core: Core,
        scheduler: RunScheduler,
        loop: asyncio.AbstractEventLoop,
        clock: Clock,
        guarded: Callable[[Callable[[], None]], None],
    ) -> None:
        self._core, self._loop, self._clock, self._guarded = core, loop, clock, guarded
        self._scheduler = scheduler
        self._timer: asyncio.TimerHandle | None = None
        self._search: tuple[RunQueues, Scan[bool]] | None = None
        self._searched_at: tuple[int, int] | None = None
        """The reign and the commit at the beginning of the last search, unless one must follow."""

    def tick(self) -> None:
        """Record the waits of parents, and plan a search if anything has changed since the last."""
        core = self._core
        if core.queues is None:
            return
        if not (core.gate.shut or core.closing or core.draining):
            for run in core.queues.take_waiting_parents():
                self._scheduler.parking.park(run)
        self._plan_search(core.queues)

    def _plan_search(self, queues: RunQueues) -> None:
        log = self._core.log
        is_due = self._searched_at != (log.reign, log.committed_op)
        if is_due and self._timer is None and self._may_search():
            self._go_on_in(LENDING_PAUSE_S if queues.expects_loans() else PAUSE_S)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _may_search(self) -> bool:
        return not (self._core.gate.shut or self._core.closing or self._core.remote is not None)

    def _go_on_in(self, pause_s: float) -> None:
        self._timer = self._loop.call_later(pause_s, self._guarded, self._go_on)

    def _go_on(self) -> None:
        core, begun = self._core, self._search
        self._timer = self._search = None
        if (queues := core.queues) is None or not self._may_search():
            return
        if begun is None or begun[0] is not queues:  # Each reign has its own queues.
            begun = queues, queues.search_deadlocks()
            self._searched_at = core.log.reign, core.log.committed_op
        began_ns = self._clock.monotonic_ns()
        try:
            for _ in range(PIECES_MAX):
                next(begun[1])
        except StopIteration as end:
            self._searched_at = None if end.value else self._searched_at
            self._log(queues)
            self._plan_search(queues)
        else:
            self._search = begun
            self._go_on_in(PAUSE_FACTOR * (self._clock.monotonic_ns() - began_ns) / 1e9)

    def _log(self, queues: RunQueues) -> None:
        for text in queues.deadlocks():
            advice = "cancel or terminate one of them, or raise the bound of the queue"
            line = f"runs wait for each other: {text}; {advice}"
            self._core.diagnose("queue-deadlock", line, subject=text)
