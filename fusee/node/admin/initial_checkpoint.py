"""The run store of an engine that ran alone, as the checkpoint that a group begins with.

The others can have no batch of a log that was let go of. So they take a checkpoint (C-6), and there
must be one before anything is decided: the store as it stands at the end of the log (F-4).
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from fusee.io.wal.files import read_superblock
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.superblock import BatchId, Checkpoint
from fusee.store.catch_up import follow
from fusee.store.checkpoint.export import checkpoint_at
from fusee.store.validation import open_database

if TYPE_CHECKING:
    from fusee.log.device import Device
    from fusee.store.stores import Stores


def founding_checkpoint(device: Device, stores: Stores) -> Checkpoint:
    """Bring the store of a locked directory to the end of its log, durably; return what it is.

    That is none where the log reaches back to its first batch: the others take it as it is. Raises
    `DirectoryRefused` where the store cannot be used, and as `LogScan.batches`.
    """
    superblock = read_superblock(device)
    if superblock is None or superblock.base.op == 0:
        return Checkpoint()
    base, place = superblock.base, stores.place(superblock.store_op)
    with closing(open_database(place, superblock.group_id, base_op=base.op)) as store:
        scan = LogScan(device.read, device.files(), superblock)
        follow(store, BatchId(base.op, base.hash), scan.batches())
        store.apply((), is_savepoint=True)
        return checkpoint_at(store.state)
