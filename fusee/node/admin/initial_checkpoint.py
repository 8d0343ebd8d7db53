"""Turn a standalone engine's run store into the initial checkpoint of a new group.

If the log was trimmed, the other members cannot fetch its early batches and need a checkpoint
instead (C-6). It must exist before the group commits anything, so it is the run store at the end of
the log (F-4).
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from fusee.io.wal.files import read_superblock
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.superblock import BatchId, Checkpoint
from fusee.store.catch_up import apply_missing_batches
from fusee.store.checkpoint.export import checkpoint_at
from fusee.store.validation import open_database

if TYPE_CHECKING:
    from fusee.log.device import Device
    from fusee.store.stores import Stores


def make_initial_checkpoint(device: Device, stores: Stores) -> Checkpoint:
    """Durably apply the whole log to the store of a locked directory, and return its checkpoint.

    The checkpoint is empty if the log still begins with its first batch, because the other members
    then copy the log. Raises `DirectoryRefused` if the store is unusable, and the errors of
    `LogScan.batches`.
    """
    superblock = read_superblock(device)
    if superblock is None or superblock.base.op == 0:
        return Checkpoint()
    base, place = superblock.base, stores.place(superblock.store_op)
    with closing(open_database(place, superblock.group_id, base_op=base.op)) as store:
        scan = LogScan(device.read, device.files(), superblock)
        apply_missing_batches(store, BatchId(base.op, base.hash), scan.batches())
        store.apply((), is_savepoint=True)
        return checkpoint_at(store.state)
