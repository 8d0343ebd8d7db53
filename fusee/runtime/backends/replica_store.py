"""Open the run store of a replica, and replace it with one that another replica has sent.

A replica that is too far behind to catch up from any log fetches another replica's store (C-1 to
C-13 in docs/internals/replication.md). The node decides that and installs the store; the engine
then switches to it.
"""

from collections.abc import Callable
from functools import partial

from fusee.base.errors import DirectoryRefused
from fusee.base.logging import logger
from fusee.engine.projection.fold import StoreState
from fusee.engine.residency.timer_index import TimerIndex
from fusee.runtime.store_sync.startup import OpenedStore
from fusee.store.checkpoint.export import checkpoint_at
from fusee.store.checkpoint.transfer import CheckpointTransfer
from fusee.store.location import DatabaseLocation, MemoryLocation
from fusee.store.validation import create_database, open_database
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.log.superblock import Checkpoint, Superblock
lazy from fusee.store.stores import Stores

LOGGER = logger("fusee")


class ReplicaStore:
    """Tracks which run store a replica uses. Use it on the engine's thread, except where noted."""

    def __init__(self, stores: Stores, superblock: Superblock, wake: Wake) -> None:
        """Create this before the node starts, because the node may replace the store at once."""
        self.transfer = CheckpointTransfer(stores)
        self.transfer.on_installed = self._note_installed
        self.transfer.on_outvoted = self._note_outvoted
        self.transfer.on_damaged = self._note_damaged
        self.transfer.want_mark = lambda: wake(self._notify)
        self.on_new: Callable[[], object] = _no_engine
        """Called when a new store is installed, or when another replica wants a checkpoint."""
        self._stores = stores
        self._wake = wake
        self._group_id = superblock.group_id
        # This replica's log lacks the batches that a fetched store covers.
        self._base_op = max(superblock.base.op, superblock.store_op)
        self._began_alone = len(superblock.members) <= 1
        self.has_others: Callable[[], bool] = lambda: False
        """Whether a group that began with one replica has grown. Called on any thread."""
        self.on_damaged: Callable[[int], None] = _no_node
        """Called once for each store that must be replaced (C-17). Set it before the node starts.
        """
        self._damaged_op: int | None = None
        self._checkpoint = superblock.checkpoint
        self._op = superblock.store_op
        self._replaced = 0
        """How many of the installed stores the engine has switched to or skipped."""
        self._installed_ops: list[int] = []
        stores.keep(self._op)

    @property
    def _is_alone(self) -> bool:
        return self._began_alone and not self.has_others()

    def open(self) -> OpenedStore:
        """Open the current store. The batches after it are read later from the group's log.

        Raises `DirectoryRefused` if the store is needed and damaged, and no other replica can
        supply one.
        """
        place: DatabaseLocation = self._stores.place(self._op)
        is_intact = not place.is_marked_damaged or self._base_op == 0 or self._is_alone
        try:
            database = open_database(place, self._group_id, base_op=self._base_op)
        except DirectoryRefused as refused:
            if self._is_alone or refused.__cause__ is not None:
                raise  # The store may be intact, and only fail to open at the moment.
            LOGGER.diagnose(
                "store-rebuilt", "%s. The run store will be fetched from another replica", refused
            )
            place, is_intact = MemoryLocation(), False  # A placeholder until that store arrives.
            database = create_database(place.connect(), StoreState(self._group_id))
        # Rebuilding needs the log before the checkpoint, which is never repaired (H-5).
        is_rebuilt = not self._replaced and database.state.applied_op < self._checkpoint.op
        if not is_intact or (is_rebuilt and not self._is_alone):
            self._request_replacement(self._op)
        if checkpoint_at(database.state) == self._checkpoint:
            # A group that is initialized on a trimmed log starts from this checkpoint.
            self.transfer.take_snapshot(self._checkpoint, self._op)
        return OpenedStore(
            database, place, TimerIndex(), partial(self._note_damaged, self._op), self._op
        )

    def _note_damaged(self, store_op: int) -> None:
        """Mark a store as damaged, and ask for another replica's. Called on any thread.

        A snapshot or a transaction may outlive its store, so reports about older ones are ignored.
        """
        if store_op == self._op:
            self._stores.place(store_op).mark_damaged()
            if not (self._is_alone or self.has_new):
                self._request_replacement(store_op)

    def _note_outvoted(self) -> None:
        """Mark the node's newest store as damaged, even if it is not open yet. Any thread."""
        store_op = self._installed_ops[-1] if self._installed_ops else self._op
        self._stores.place(store_op).mark_damaged()
        self._request_replacement(store_op)

    def _request_replacement(self, store_op: int) -> None:
        if self._damaged_op != store_op:
            self._damaged_op = store_op
            self.on_damaged(store_op)

    def is_going(self) -> bool:
        """Return whether the engine's store is being replaced by another replica's."""
        return self._damaged_op == self._op or self.has_new

    def mark_damaged(self) -> None:
        """Mark the current store as damaged, so that the next process replaces it."""
        self._stores.place(self._op).mark_damaged()

    def reach_mark(self, store_op: int, state: StoreState) -> Checkpoint:
        """Return the checkpoint of a store that has reached a mark. Called on any thread."""
        checkpoint = checkpoint_at(state)
        if store_op == self._op:
            self.transfer.reach_mark(checkpoint, store_op)
        return checkpoint

    # ------------------------------------------------------------ replacing the store

    def _note_installed(self, store_op: int) -> None:
        """Note that the superblock now names another store. Called on any thread."""
        self._installed_ops.append(store_op)
        self._wake(self._notify)

    def _notify(self) -> None:
        self.on_new()

    @property
    def has_new(self) -> bool:
        """Whether the node has installed a newer store than the one that the engine has open."""
        return len(self._installed_ops) > self._replaced

    def exchange(self) -> OpenedStore:
        """Open the newest store, and remove the older ones. Close the old store first."""
        installed_ops = self._installed_ops[self._replaced :]
        *replaced_ops, self._op = self._op, *installed_ops
        self._base_op = self._op
        self._replaced += len(installed_ops)
        stored = self.open()
        for store_op in replaced_ops:  # Only these: a newer one may already be arriving.
            self._stores.remove(store_op)
        return stored


def _no_engine() -> None:
    """The engine has not started yet; it checks for a new store at its first tick."""


def _no_node(store_op: int) -> None:
    """No node is running yet that could fetch a store."""
