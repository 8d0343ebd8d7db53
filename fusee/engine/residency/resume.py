"""Runs that were awake when their engine ended: read back from the store, a few at a time.

A call wakes the run it concerns at once, whatever its place here.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.run_state import RunState

if TYPE_CHECKING:
    from fusee.engine.core import Core


class ActiveRunLoader:
    """Goes once through the runs that the store held as awake when this engine began."""

    __slots__ = ("_core", "_number", "_number_max", "is_over")

    def __init__(self, core: Core) -> None:
        self._core = core
        self._number = 0
        self._number_max = core.table.index.last_number
        self.is_over = not self._number_max

    def look(self, runs_max: int) -> bool:
        """Bring some runs to memory, and to work where this engine leads; say if there are more."""
        if self.is_over:
            return False
        core = self._core
        page = core.table.index.awake(self._number, runs_max)
        for number, workflow_id, ordinal in page:
            self._number = number
            run = core.table.find(workflow_id, ordinal)
            if isinstance(run, RunState) and run.is_open and not run.is_parked:
                _go_on(core, run)
        self.is_over = len(page) < runs_max or self._number >= self._number_max
        return not self.is_over


def _go_on(core: Core, run: RunState) -> None:
    if core.waking is not None:
        core.waking.queue(run)
    elif run.program is None and run.held is None:
        core.queue(run)
