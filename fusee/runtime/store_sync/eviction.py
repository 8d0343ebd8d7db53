"""Schedule the scans that take runs out of memory once the run store has them.

A parking scan runs every few seconds and parks the runs that only wait. A budget scan runs when the
runs in memory may exceed `memory_bytes`. Parking scans and releases are background jobs (BG-1). A
budget scan works in every pass of the loop, because it must outpace the work that fills the memory.
`fusee.engine.residency` decides which runs leave.
"""

from collections.abc import Callable
lazy import asyncio

from fusee.engine.residency.memory_budget import MemoryBudget
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.io.host.environment import Environment

RUNS_AT_ONCE = 50
"""How many runs one callback of a budget scan parks, at about 0.1 ms each."""
SCANNED_AT_ONCE = 4
"""How many runs one piece of a parking scan examines."""
CACHE_SHARE = 8
"""The cached code of parked runs may take 1/CACHE_SHARE of `memory_bytes` (PK-11)."""


class EvictionScanner:
    """Runs the parking and budget scans of one engine. Use it on the application's loop."""

    def __init__(
        self,
        scheduler: RunScheduler,
        loop: asyncio.AbstractEventLoop,
        environment: Environment,
        memory_bytes: int,
        feed_store: Callable[[], object],
        guarded: Callable[[Callable[[], None]], None],
    ) -> None:
        core = scheduler.core
        self._parking = scheduler.parking
        if environment.caches_code:
            self._parking.cached_bytes_max = memory_bytes // CACHE_SHARE
        self.budget = MemoryBudget(core, scheduler.parking, memory_bytes)
        self.park_after_s = environment.park_after_s
        """The pause before the next parking scan. The simulator lengthens it as time passes."""
        self._core = core
        self._loop = loop
        self._feed_store = feed_store
        self._guarded = guarded
        self._evicted_max = min(RUNS_AT_ONCE, environment.turns_max)
        self._timer: asyncio.TimerHandle | None = None
        """Set while a parking scan is scheduled or in progress."""
        self._released_max = 2 * environment.turns_max
        self._is_releasing = self._is_closed = False
        self._previous_hook, core.table.on_recalled = core.table.on_recalled, self._on_recalled

    def schedule(self) -> None:
        """Schedule a parking scan, unless one is scheduled or in progress."""
        if self._timer is None:
            self._set_timer()

    def check_budget(self, fed_bytes: int) -> None:
        """Begin a budget scan if one is due, now that the store has been fed `fed_bytes`."""
        if self.budget.begin(fed_bytes):
            self._continue_budget_scan()

    def release_stored(self) -> None:
        """Drop the finished and the parked runs that the store has: some now, the rest later."""
        if not self._is_releasing and self._release_some():
            self._core.background.add(self._release_some)

    def _release_some(self) -> bool:
        if self._is_closed:
            return False
        has_finished = self._core.table.release_finished(self._released_max)
        self._is_releasing = self._parking.release_stored(self._released_max) or has_finished
        return self._is_releasing

    def close(self) -> None:
        """Stop scanning."""
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        self._core.table.on_recalled = self._previous_hook

    def _on_recalled(self, run: RunState) -> None:
        """A run is back in memory, and only a scan can take it out again."""
        self._previous_hook(run)
        self.budget.recalled(run)
        if not self._is_closed:
            self.schedule()

    def _set_timer(self) -> None:
        self._timer = self._loop.call_later(
            self.park_after_s, self._guarded, self._begin_parking_scan
        )

    def _begin_parking_scan(self) -> None:
        # The last write may have completed after the last tick, so the store may still lack it.
        self._feed_store()
        self._parking.begin_pass()
        self.budget.recheck()
        if self._continue_parking_scan():
            self._core.background.add(self._continue_parking_scan)

    def _continue_parking_scan(self) -> bool:
        if self._is_closed:
            return False
        if self._parking.scan(SCANNED_AT_ONCE):
            return True
        if self._parking.wants_pass:
            self._set_timer()
        else:
            self._timer = None
        return False

    def _continue_budget_scan(self) -> None:
        if self._is_closed:
            return
        if self.budget.advance(self._evicted_max):
            self._loop.call_soon(self._guarded, self._continue_budget_scan)
        elif self._parking.wants_pass:
            self.schedule()
