"""Bound the warnings about inputs that differ from the recorded ones.

A replay's are logged once for each run (J-14), and a debounced start's once for each workflow.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from fusee.base.durations import HOUR_US

RUNS_REMEMBERED_MAX: Final = 10_000
WORKFLOWS_MAX: Final = 1000
WARNINGS_PER_HOUR_MAX: Final = 100
"""A deploy can change an input of every open run."""


class InputWarnings:
    """The runs that this process has warned of. A run is replayed each time that it wakes."""

    __slots__ = ("_counts", "_until_us", "_warned", "_workflows")

    def __init__(self) -> None:
        self._warned: OrderedDict[tuple[str, bool], None] = OrderedDict()
        self._counts = [0, 0]
        self._until_us = 0
        self._workflows: set[str] = set()

    def is_first_of(self, workflow: str) -> bool:
        """Note a warning about a debounced start, and return whether to log it."""
        if workflow in self._workflows or len(self._workflows) >= WORKFLOWS_MAX:
            return False
        self._workflows.add(workflow)
        return True

    def line(self, run_key: str, text: str, now_us: int, *, is_move: bool) -> str:
        """Return the line to log, or "". Moves count apart, so harmless changes hide none."""
        if now_us >= self._until_us:
            self._counts, self._until_us = [0, 0], now_us + HOUR_US
        if (run_key, is_move) in self._warned or self._counts[is_move] >= WARNINGS_PER_HOUR_MAX:
            return ""
        self._warned[run_key, is_move] = None
        if len(self._warned) > RUNS_REMEMBERED_MAX:
            self._warned.popitem(last=False)
        self._counts[is_move] += 1
        if self._counts[is_move] == WARNINGS_PER_HOUR_MAX:
            text += "\n  The log leaves out further such runs this hour; `fusee replay` lists all"
        return f"run {run_key}: {text}"
