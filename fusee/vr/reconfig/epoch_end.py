"""Track whether the local log holds the batch that ends the current epoch.

Once that batch is appended, the primary appends nothing after it (M-2). Its member table takes
effect only when the batch is committed (M-9).
"""

from fusee.log.batch import Batch, BatchKind
from fusee.vr.reconfig.members import table_after
lazy from fusee.vr.state import ReplicaState


def note(state: ReplicaState, batch: Batch) -> None:
    """Record the next member table if `batch`, a batch of the local log, ends the epoch."""
    if batch.kind == BatchKind.EPOCH and batch.epoch == state.epoch:
        state.ending = table_after(batch)
        state.is_steady = False  # A commit may now begin the next epoch.


def rescan_tail(state: ReplicaState) -> None:
    """Search the tail again after the log was replaced or opened.

    A dropped table is forgotten (C-11).
    """
    state.ending = None
    for entry in state.tail.after(state.tail.base.op):
        if entry.batch is not None:
            note(state, entry.batch)
