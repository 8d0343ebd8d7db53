"""Whether the own log holds the batch that ends the epoch (M-2, M-9).

Appended it changes nothing but this: nothing is ordered behind it. Decided it is in force.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.batch import BatchKind
from fusee.vr.table import table_after

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from fusee.vr.state import ReplicaState


def note(state: ReplicaState, batch: Batch) -> None:
    """A batch of the own log can be read."""
    if batch.kind == BatchKind.EPOCH and batch.epoch == state.epoch:
        state.ending = table_after(batch)
        state.is_steady = False  # A commit may now begin the next epoch.


def look(state: ReplicaState) -> None:
    """The log is another one: look through it. A table that it lacks is forgotten (C-11)."""
    state.ending = None
    for entry in state.tail.after(state.tail.base.op):
        if entry.batch is not None:
            note(state, entry.batch)
