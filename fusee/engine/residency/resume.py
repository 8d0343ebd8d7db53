"""Read the runs that were active at the last shutdown from the store, a few at a time.

A call loads the run that it needs at once, without waiting for this.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.engine.run_state import FinishedRun
    from fusee.engine.run_table import RunTable


class ActiveRunLoader:
    """Pages once through the runs that were open and not parked when the store was opened."""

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
