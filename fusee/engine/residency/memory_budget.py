"""Keep the runs in memory within a budget, by parking those that have waited longest.

An idle run is parked after a few seconds anyway (PK-1), but that limits neither how many runs wake
within those seconds nor how long their journals are.

The budget adds no cost to a step. Existing counters give an upper bound of the memory gained, and
the runs are weighed one by one only when that bound reaches the budget.
"""

from heapq import heappop, heappush

from fusee.base.durations import LATEST_US
from fusee.engine.residency.park import RunParker, can_park
from fusee.engine.residency.weight import COPIES, WAITING_BYTES, weight_of
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState

STAY_US = 1_000_000
"""A run that had a turn this recently is never parked for the budget."""
SPARE = 8
"""An extra 1/SPARE of the budget is freed, so that runs are not weighed all the time."""
WEIGHED_TURNS_MAX = 20_000
"""How many turns one call weighs. This takes half a millisecond."""


class MemoryBudget:
    """Weighs the runs in memory when they may exceed the budget, and parks some of them."""

    __slots__ = (
        "_bytes_max",
        "_core",
        "_kept",
        "_leaving",
        "_left",
        "_parking",
        "_recalled",
        "_waiting",
        "_weigh_at",
    )

    def __init__(self, core: Core, parking: RunParker, bytes_max: int) -> None:
        self._core = core
        self._parking = parking
        self._bytes_max = bytes_max
        self._recalled = 0
        """The total weight of all runs that were ever read back from the store."""
        self._weigh_at = 0
        """The runs are weighed when the estimated gain since the engine opened exceeds this."""
        self._kept = 0
        """The weight of the runs that were weighed and stay in memory."""
        self._leaving = 0
        """The weight of the parked runs that the store has not applied yet."""
        self._left: list[RunState] = []
        """Runs that are still to be weighed."""
        self._waiting: list[tuple[int, str, RunState]] = []
        """A heap of the runs that may be parked, longest wait first."""

    def recalled(self, run: RunState) -> None:
        """Count a run that was read back from the store."""
        self._recalled += weight_of(run)

    def begin(self, appended: int) -> bool:
        """Start a scan if the runs may exceed the budget; return whether one was started.

        `appended` is the growth of all journals since the engine opened, in bytes.
        """
        table = self._core.table
        gained = COPIES * appended + self._recalled + table.open_count * WAITING_BYTES
        if gained <= self._weigh_at or self._left or self._waiting or self._core.draining:
            return False
        self._weigh_at = gained
        self._left = table.open_runs()
        self._kept = self._leaving = 0
        return True

    def advance(self, parked_max: int) -> bool:
        """Weigh some runs, or park some; return whether there is more to do."""
        if self._core.draining:
            self._left.clear()
            self._waiting.clear()
            self._weigh_at = 0  # The next reign weighs them again.
        elif self._left:
            self._weigh()
        else:
            self._make_room(parked_max)
        return bool(self._left or self._waiting)

    def recheck(self) -> None:
        """Weigh again if the budget is exceeded: runs that were too recent may be parked by now."""
        if self._kept > self._bytes_max:
            self._weigh_at = 0

    def _weigh(self) -> None:
        now_us, turns = self._core.log.now_us(), 0
        while self._left and turns < WEIGHED_TURNS_MAX:
            run = self._left.pop()
            turns += 10 + len(run.groups)  # Visiting a run costs as much as ten turns.
            if not run.is_open:
                continue
            if run.program is None and run.is_parked and run.held is None:
                self._leaving += 0 if self._parking.release(run) else weight_of(run)
                continue
            self._kept += weight_of(run)
            if _may_leave(run, now_us):
                heappush(self._waiting, (_waits_since_us(run), run.workflow_id, run))
        if not self._left and (self._kept <= self._bytes_max or not self._waiting):
            self._end()

    def _make_room(self, parked_max: int) -> None:
        core, waiting = self._core, self._waiting
        now_us = core.log.now_us()
        goal = self._bytes_max - self._bytes_max // SPARE
        for _ in range(parked_max):
            if not waiting or self._kept <= goal:
                break
            since_us, _, run = heappop(waiting)
            # It was weighed some iterations ago, and may have had a turn since.
            if _may_leave(run, now_us) and _waits_since_us(run) == since_us:
                weight = weight_of(run)
                self._kept -= weight
                self._leaving += weight
                self._parking.park(run)
        if not waiting or self._kept <= goal:
            self._end()

    def _end(self) -> None:
        self._waiting.clear()
        # Parked runs still count: they may wake before they have left memory.
        room = self._bytes_max - self._kept - self._leaving
        self._weigh_at += max(room, self._bytes_max // SPARE)


def _may_leave(run: RunState, now_us: int) -> bool:
    program = run.program
    return (
        program is not None and program.machine.now_us + STAY_US <= now_us and can_park(run, now_us)
    )


def _waits_since_us(run: RunState) -> int:
    """Return the time since which a run counts as waiting.

    With the time of its last turn alone, runs that take turns in a cycle would each be parked just
    before their next turn, and all would be replayed. So a run that was parked for long goes first.
    """
    program = run.program
    assert program is not None, "its code is in memory"
    if run.is_parked:  # Cached code leaves before any other (PK-11).
        return program.machine.now_us - LATEST_US
    return program.machine.now_us - 2 * run.parked_for_us
