"""A cache of the run store's parked runs, for checkers that run after every iteration."""

from __future__ import annotations

from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

if TYPE_CHECKING:
    from fusee.engine.runs.run_index import Due, RunIndex

FAR_US = 1 << 62
RUNS_MAX = 1_000_000
"""More than any simulated engine has."""

_answers: WeakKeyDictionary[RunIndex, tuple[int, list[Due]]] = WeakKeyDictionary()


def stored_dues(index: RunIndex) -> list[Due]:
    """Return all parked runs that have a timer, earliest first, as of `applied_op` or later.

    SQLite is queried once per transaction. Querying every time took a tenth of a seed's time.
    """
    answer = _answers.get(index)
    if answer is None or answer[0] != index.applied_op:
        answer = _answers[index] = index.applied_op, index.due(None, FAR_US, RUNS_MAX)
    return answer[1]
