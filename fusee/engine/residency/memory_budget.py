"""What runs keep in memory has a budget: above it those leave that have waited longest.

Who rests leaves memory anyway, after some seconds (PK-1). That bounds neither how many runs wake
and wait within these seconds, nor how long their journals are.

A step pays nothing for this. What runs may have gained is read off counters that there are anyway,
and only when that reaches the budget are they weighed, one by one.
"""

from __future__ import annotations

from heapq import heappop, heappush
from typing import TYPE_CHECKING

from fusee.engine.residency.park import only_waits

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.residency.park import RunParker
    from fusee.engine.run_state import RunState

RUN_BYTES = 3_000
TURN_BYTES = 50
"""What a run and each of its turns take besides the bytes of its journal."""
CODE_BYTES = 4_500
OPERATION_BYTES = 1_500
"""What its code takes, and each operation that this waits for.
`tests/embed/lifecycle/test_memory_budget.py` compares such sums with what is taken."""
COPIES = 2
"""Of what journals hold there is more in memory: inputs, signals, values that code keeps."""
WAITING_BYTES = RUN_BYTES + CODE_BYTES + OPERATION_BYTES
STAY_US = 1_000_000
"""Who had a turn so recently stays, however little room there is."""
SPARE = 8
"""One of so many parts of the budget is freed as well: else runs would be weighed all the time."""
WEIGHED_TURNS_MAX = 20_000
"""So many turns are weighed at a time: half a millisecond."""


class MemoryBudget:
    """Weighs the runs in memory when they may be over their budget, and lets some of them leave."""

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
        """Bytes of all runs that came back from the store, also of those that have left again."""
        self._weigh_at = 0
        """Runs are weighed when they may have gained more than this since the engine opened."""
        self._kept = 0
        """What the runs weigh that were looked at and stay."""
        self._leaving = 0
        """What those weigh that wait for the store to have them."""
        self._left: list[RunState] = []
        """Runs that are still to be weighed."""
        self._waiting: list[tuple[int, str, RunState]] = []
        """Those that may leave, by since when they wait: a heap."""

    def recalled(self, run: RunState) -> None:
        """A run came back from the store."""
        self._recalled += weight_of(run)

    def begin(self, appended: int) -> bool:
        """Begin to weigh the runs if they may be over their budget; return whether that begins.

        `appended` is how many bytes the journals have grown by since the engine opened.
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
        """Weigh some runs, or let some leave; return whether there is more to do."""
        if self._core.draining:
            self._left.clear()
            self._waiting.clear()
            self._weigh_at = 0  # Whoever leads next weighs them anew.
        elif self._left:
            self._weigh()
        else:
            self._make_room(parked_max)
        return bool(self._left or self._waiting)

    def recheck(self) -> None:
        """Time has passed: who had just had a turn when there was no room may leave now."""
        if self._kept > self._bytes_max:
            self._weigh_at = 0

    def _weigh(self) -> None:
        now_us, turns = self._core.log.now_us(), 0
        while self._left and turns < WEIGHED_TURNS_MAX:
            run = self._left.pop()
            turns += 10 + len(run.groups)  # A look at a run takes as long as ten turns.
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
        # Who leaves may be back before he is gone.
        room = self._bytes_max - self._kept - self._leaving
        self._weigh_at += max(room, self._bytes_max // SPARE)


def weight_of(run: RunState) -> int:
    """Return what a run takes with its code, which one that is awake will soon have again."""
    groups, program = run.groups, run.program
    operations = 1 if program is None else len(program.pending)
    journal_bytes = COPIES * sum(map(len, groups)) + TURN_BYTES * len(groups)
    if program is not None and program.machine.inputs is not None:
        journal_bytes += program.machine.inputs.size_bytes
    return RUN_BYTES + CODE_BYTES + OPERATION_BYTES * operations + journal_bytes


def _may_leave(run: RunState, now_us: int) -> bool:
    program = run.program
    return (
        program is not None
        and program.machine.now_us + STAY_US <= now_us
        and only_waits(run, now_us)
    )


def _waits_since_us(run: RunState) -> int:
    """Return since when a run counts as waiting.

    Were it always since its last turn, and too many runs took turns one after the other, each would
    leave shortly before its next one, and all would be replayed. So who was away leaves first.
    """
    program = run.program
    assert program is not None, "its code is in memory"
    return program.machine.now_us - 2 * run.away_us
