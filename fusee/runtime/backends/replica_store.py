"""The run store of a replica in a group: opened beside its log, and exchanged for another one.

A replica that comes back behind all logs takes the store of another one (C-1 to C-13 in
docs/internals/replication.md). Its node decides that, and its engine goes on with what is there.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from fusee.base.errors import DirectoryRefused
from fusee.base.logging import logger
from fusee.engine.projection.fold import StoreState
from fusee.engine.residency.timer_index import TimerIndex
from fusee.runtime.store_sync.startup import OpenedStore
from fusee.store.checkpoint.export import checkpoint_at
from fusee.store.checkpoint.transfer import CheckpointTransfer
from fusee.store.location import MemoryLocation
from fusee.store.validation import create_database, open_database

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.io.host.wakeup import Wake
    from fusee.log.superblock import Checkpoint, Superblock
    from fusee.store.location import DatabaseLocation
    from fusee.store.stores import Stores


LOGGER = logger("fusee")


class ReplicaStore:
    """Belongs to the engine's thread but for what says "any thread"."""

    def __init__(self, stores: Stores, superblock: Superblock, wake: Wake) -> None:
        """Made before the node begins, which may exchange the store at once."""
        self.shelf = CheckpointTransfer(stores)
        self.shelf.on_installed = self._installed
        self.shelf.on_distrusted = self._distrusted
        self.shelf.on_damaged = self._damaged
        self.shelf.want_mark = lambda: wake(self._tell)
        self.on_new: Callable[[], object] = _nobody
        """Is told that there is another store, or that a mark is wanted."""
        self._stores = stores
        self._wake = wake
        self._group_id = superblock.group_id
        # What a store that was taken made up for is in no log of this replica.
        self._base_op = max(superblock.base.op, superblock.store_op)
        self._began_alone = len(superblock.members) <= 1
        self.has_others: Callable[[], bool] = lambda: False
        """Asked, on any thread, by a replica that began alone: its group may have grown."""
        self.on_ruined: Callable[[int], None] = _nobody_lacks
        """Is told, once, that a store has to be another one (C-17). Set before the node begins."""
        self._ruined_op: int | None = None
        self._checkpoint = superblock.checkpoint
        self._op = superblock.store_op
        self._replaced = 0
        """How often this engine has gone on with another one."""
        self._installed_ops: list[int] = []
        stores.keep(self._op)

    @property
    def _is_alone(self) -> bool:
        return self._began_alone and not self.has_others()

    def open(self) -> OpenedStore:
        """Open the store in force. What follows it is read from the group's log.

        Raises `DirectoryRefused` where it is needed, cannot be used, and nobody else has one.
        """
        place: DatabaseLocation = self._stores.place(self._op)
        is_whole = not place.is_condemned or self._base_op == 0 or self._is_alone
        try:
            database = open_database(place, self._group_id, base_op=self._base_op)
        except DirectoryRefused as refused:
            if self._is_alone or refused.__cause__ is not None:
                raise  # It may be a good one, which cannot be opened now.
            LOGGER.warning("%s. So it is taken from another replica", refused)
            place, is_whole = MemoryLocation(), False  # Nothing is written before that is here.
            database = create_database(place.connect(), StoreState(self._group_id))
        # One that is built anew needs the log before the checkpoint, which nobody mends (H-5).
        is_anew = not self._replaced and database.state.applied_op < self._checkpoint.op
        if not is_whole or (is_anew and not self._is_alone):
            self._ruin(self._op)
        if checkpoint_at(database.state) == self._checkpoint:
            # A group that is founded on a log without its beginning needs this one to begin.
            self.shelf.stand_at(self._checkpoint, self._op)
        return OpenedStore(
            database, place, TimerIndex(), partial(self._damaged, self._op), self._op
        )

    def _damaged(self, store_op: int) -> None:
        """Any thread: damage was met in a store. Others have it whole, and now.

        A snapshot that was to be given to them, or a transaction, may outlive its store.
        """
        if store_op == self._op:
            self._stores.place(store_op).condemn()
            if not (self._is_alone or self.has_new):
                self._ruin(store_op)

    def _distrusted(self) -> None:
        """Any thread: the store that the node has is wrong; the engine may not have it yet."""
        store_op = self._installed_ops[-1] if self._installed_ops else self._op
        self._stores.place(store_op).condemn()
        self._ruin(store_op)

    def _ruin(self, store_op: int) -> None:
        if self._ruined_op != store_op:
            self._ruined_op = store_op
            self.on_ruined(store_op)

    def is_going(self) -> bool:
        """Return whether another replica's store is to take the place of the engine's, or has."""
        return self._ruined_op == self._op or self.has_new

    def condemn(self) -> None:
        """Have the next process make up for the store in force."""
        self._stores.place(self._op).condemn()

    def come_to_mark(self, store_op: int, state: StoreState) -> Checkpoint:
        """Any thread: a store stands at a mark. Return what the node is to be told."""
        checkpoint = checkpoint_at(state)
        if store_op == self._op:
            self.shelf.come_to_mark(checkpoint, store_op)
        return checkpoint

    # ------------------------------------------------------------ another one

    def _installed(self, store_op: int) -> None:
        """Any thread: the superblock names another store."""
        self._installed_ops.append(store_op)
        self._wake(self._tell)

    def _tell(self) -> None:
        self.on_new()

    @property
    def has_new(self) -> bool:
        """Whether another store is in force than the one that the engine has."""
        return len(self._installed_ops) > self._replaced

    def exchange(self) -> OpenedStore:
        """Open the new store. Nobody has the old one open any more."""
        installed_ops = self._installed_ops[self._replaced :]
        *replaced_ops, self._op = self._op, *installed_ops
        self._base_op = self._op
        self._replaced += len(installed_ops)
        stored = self.open()
        for store_op in replaced_ops:  # And no other: the next one may be on its way already.
            self._stores.remove(store_op)
        return stored


def _nobody() -> None:
    """No engine has taken its seat yet; it will look."""


def _nobody_lacks(store_op: int) -> None:
    """No node is there to take another one."""
