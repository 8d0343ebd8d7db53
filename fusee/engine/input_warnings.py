"""Log once for each run that its replay has passed other inputs than the recorded ones (J-14)."""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from fusee.base.durations import HOUR_US

RUNS_REMEMBERED_MAX: Final = 10_000
WARNINGS_PER_HOUR_MAX: Final = 100
"""A deploy can change an input of every open run."""


class InputWarnings:
    """The runs that this process has warned of. A run is replayed each time that it wakes."""

    __slots__ = ("_counts", "_until_us", "_warned")

    def __init__(self) -> None:
        self._warned: OrderedDict[tuple[str, bool], None] = OrderedDict()
        self._counts = [0, 0]
        self._until_us = 0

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
