"""Replay the open runs of a new primary, a few at a time and due ones first.

A call loads the run that it needs at once. New work therefore waits for a few replays at most,
never for all of them (LD-4).

Timers that were overdue at the start of the reign fire in (due, shard, run, position) order, even
though replays differ in length. A timer is withheld while a run that is not replayed yet, parked or
not, may have an earlier one. A timer that becomes due later is withheld only behind an overdue
timer of its own run (LD-5).

A standalone engine replays its unparked runs as it finds them, without reading their due times
first. It therefore withholds every overdue timer until those runs are replayed.
"""

from collections import Counter, deque
from collections.abc import Iterator
from heapq import heapify, heappop, heappush
from typing import Protocol

from fusee.engine.runs.lifecycle import is_loading
from fusee.engine.runs.run_state import FinishedRun, RunState
from fusee.engine.timers import PARKED_POSITION, PREFETCH_POSITION, TimerKey
lazy from fusee.engine.core import Core
lazy from fusee.engine.residency.park import RunParker
lazy from fusee.engine.residency.timer_index import TimerIndex
lazy from fusee.engine.runs.run_table import RunTable

REPLAYS_MAX = 8
_BEFORE_ALL = TimerKey(0, 0, "", 0, PREFETCH_POSITION)


class RunSource(Protocol):
    """Finds the inherited runs that are not in memory."""

    @property
    def is_done(self) -> bool:
        """Whether all of them have been found."""
        ...


class ActiveRunLoader:
    """Pages once through the runs that were open and not parked when the store was opened.

    A call loads the run that it needs at once, without waiting for this.
    """

    __slots__ = ("_number", "_number_max", "_table", "is_done")

    def __init__(self, table: RunTable) -> None:
        self._table = table
        self._number = 0
        self._number_max = table.index.last_number
        self.is_done = not self._number_max

    def read(self, runs_max: int) -> Iterator[RunState | FinishedRun]:
        """Bring the next page of runs into the run table, and yield those that are still active.

        A closed run is active until its outbox is empty (OB-4).
        """
        if self.is_done:
            return
        page = self._table.index.awake(self._number, runs_max)
        for number, workflow_id, ordinal in page:
            self._number = number
            run = self._table.find(workflow_id, ordinal)
            if isinstance(run, RunState) and run.is_open and not run.is_parked:
                yield run
            elif run is not None and run.closed_status is not None:
                row = self._table.index.row(workflow_id, ordinal)
                if row is not None and row.status and row.awake:
                    yield run
        self.is_done = len(page) < runs_max or self._number >= self._number_max


class TakeoverReplay:
    """The inherited open runs that are not replayed yet."""

    __slots__ = (
        "_core",
        "_later",
        "_led_at_us",
        "_loader",
        "_parking",
        "_queued",
        "_replaying",
        "_timed",
        "_untimed",
        "_withheld",
        "_withheld_of",
    )

    def __init__(
        self, core: Core, parking: RunParker, loader: RunSource, dues: TimerIndex | None
    ) -> None:
        """Begin to wake the open runs. `dues` is None for a standalone engine."""
        self._core = core
        self._parking = parking
        self._loader = loader
        self._led_at_us = core.log.now_us()
        self._timed: list[TimerKey] = []
        """The first timer of each run that has one, a heap."""
        self._untimed: deque[RunState] = deque()
        self._replaying: dict[RunState, TimerKey | None] = {}
        self._withheld: list[TimerKey] = []
        self._withheld_of: Counter[tuple[str, int]] = Counter()
        """How many timers in `_withheld` each run has."""
        self._later: dict[tuple[str, int], list[TimerKey]] = {}
        """The timers of those runs that have become due since the reign began."""
        self._queued: deque[RunState] = deque()
        """Runs that were queued for replay with unknown due times."""
        for run in core.table.open_runs():
            if run.is_parked:
                continue  # It has a timer of its own that brings it back.
            if dues is None:
                self.queue(run)
            elif (first := dues.first(run)) is None:
                self._untimed.append(run)
            else:
                self._timed.append(first)
        heapify(self._timed)

    def queue(self, run: RunState) -> None:
        """Replay a run whose due times are unknown. Overdue timers wait until it is back."""
        if run.program is None and run.held is None:
            self._core.queue(run)
        self._queued.append(run)

    def advance(self) -> bool:
        """Start the next replays and release withheld timers; return whether all is done."""
        core, replaying = self._core, self._replaying
        if core.draining:
            return False
        for run in [run for run in replaying if not is_loading(run)]:
            del replaying[run]
        while len(replaying) < REPLAYS_MAX and (self._timed or self._untimed):
            self._wake_next()
        self._release_timers()
        if not replaying and self._first() is None and not self._has_overdue():
            assert not self._withheld, "nothing is left that could come before"
            return True
        return False

    def _has_overdue(self) -> bool:
        """Whether an overdue timer is still armed, or an overdue parked run is not back yet."""
        parked = self._parking.first_loading()
        armed_us = self._core.timers.next_due_us()
        return (parked is not None and parked.due_us <= self._led_at_us) or (
            armed_us is not None and armed_us <= self._led_at_us
        )

    def _wake_next(self) -> None:
        """Replay the next run: first overdue ones, then those without a timer, then by due time."""
        timed, first = self._timed, None
        if timed and (not self._untimed or timed[0].due_us <= self._core.log.recent_us):
            first = heappop(timed)
            run = self._core.table.find(first.workflow_id, first.ordinal)
        else:
            run = self._untimed.popleft()
        if not isinstance(run, RunState) or not run.is_open or run.is_parked:
            return  # One that has parked since has a timer of its own, and may have left memory.
        if run.program is None and run.held is None:
            self._core.queue(run)
        if is_loading(run):
            self._replaying[run] = first

    def withholds(self, key: TimerKey) -> bool:
        """Return whether a due timer must wait for an earlier one, and keep it if so."""
        run = key.workflow_id, key.ordinal
        if key.due_us > self._led_at_us:
            is_behind = key.position > 0 and run in self._withheld_of
            if is_behind:  # Otherwise a new sleep could end before an overdue timeout around it.
                self._later.setdefault(run, []).append(key)
            return is_behind
        # An earlier timer may be free to fire by now, and not released yet.
        is_behind = key.position > 0 and bool(self._withheld) and self._withheld[0] < key
        if not is_behind and self._may_fire(key, self._first()):
            return False
        heappush(self._withheld, key)
        self._withheld_of[run] += 1
        return True

    def _may_fire(self, key: TimerKey, first: TimerKey | None) -> bool:
        """Whether no earlier timer can turn up any more. `first` is the result of `_first`."""
        if first is not None and key > first:
            return False
        if key.position in (PARKED_POSITION, PREFETCH_POSITION):
            return True  # These only begin replays, which may overlap.
        parked = self._parking.first_loading()
        return parked is None or key <= parked

    def _first(self) -> TimerKey | None:
        """Return the earliest timer that may turn up in an unparked run that is not back yet."""
        queued = self._queued
        while queued and not is_loading(queued[0]):
            queued.popleft()
        if queued or not self._loader.is_done:
            return _BEFORE_ALL
        keys = [key for key in self._replaying.values() if key is not None]
        keys.extend(self._timed[:1])
        return min(keys, default=None)

    def _release_timers(self) -> None:
        """Re-arm the withheld timers that no earlier timer can precede any more."""
        core, withheld, first = self._core, self._withheld, self._first()
        while withheld and self._may_fire(withheld[0], first):
            key = heappop(withheld)
            # A parked run's timer is checked later, when there is room for the run (PK-6).
            if key.position in (PARKED_POSITION, PREFETCH_POSITION) or core.table.waiting_for(key):
                core.timers.add(key)
            run = key.workflow_id, key.ordinal
            self._withheld_of[run] -= 1
            if not self._withheld_of[run]:
                del self._withheld_of[run]
                for later in self._later.pop(run, ()):
                    if core.table.waiting_for(later):
                        core.timers.add(later)
