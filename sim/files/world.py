"""A replica's real run store files, batch applier and checkpoint transfer, on a `Volume`.

The log and the superblock are modelled: `base_op` and `store_op` change atomically and durably. The
byte level tests their real implementation.
"""

from __future__ import annotations

import sqlite3
from contextlib import closing
from typing import TYPE_CHECKING

from fusee.base.checksum import hash128
from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import STORE_QUEUE_BYTES_MAX
from fusee.runtime.store_sync.compactor import Compactor
from fusee.store.checkpoint.export import checkpoint_at, read_chunks
from fusee.store.checkpoint.transfer import CheckpointTransfer
from fusee.store.location import FileLocation, MemoryLocation, file_of
from fusee.store.validation import open_database
from fusee.testing.world.seeds import stream
from sim.files.locations import VfsStores
from sim.files.volume import Volume
from sim.store.run_log import GROUP_ID
from sim.store.world import StoreUnderTest, Violation, quietly

if TYPE_CHECKING:
    from fusee.base.ids import OpNumber
    from fusee.engine.projection.fold import StoreState
    from fusee.log.superblock import Checkpoint
    from sim.files.page_cache import Loss


class FileWorld(StoreUnderTest):
    """Nothing is open until `open` is called."""

    def __init__(self, seed: int = 0, queue_bytes_max: int = STORE_QUEUE_BYTES_MAX) -> None:
        super().__init__(queue_bytes_max)
        self._random = stream(seed, "volume")
        self.volume = Volume(self._random)
        self.store_op = 0
        """Which store the superblock names."""
        self.offered: Checkpoint | None = None
        """Of which the transfer has a snapshot."""
        self._true: dict[int, tuple[Checkpoint, list[bytes]]] = {}

    @property
    def is_alive(self) -> bool:
        """Whether what the process does still counts."""
        return self.volume.remains is None

    # ------------------------------------------------------------ lives

    def open(self) -> None:
        """Begin a life as a replica does."""
        self._stores = VfsStores(self.volume.directory)
        self._stores.keep(self.store_op)
        self.transfer, self.offered = CheckpointTransfer(self._stores), None
        self._open_in_force()

    def _open_in_force(self) -> None:
        self.disk = self.files = self._stores.place(self.store_op)
        with quietly():
            super().open()
        self.compactor = Compactor(
            self.keeper,
            self.keeper._database,
            self.files,
            loop=self._loop,
            prepare=lambda: None,
            on_damage=self.keeper.index.note,
        )
        with closing(self.disk.connect()) as connection:
            if connection.execute("PRAGMA journal_mode").fetchall() != [("wal",)]:
                raise Violation("the store has no WAL, so readers would block its transactions")

    def close(self) -> None:
        """Let the process close its store and end."""
        with quietly():
            self.transfer.close()
            self.keeper.close()
        self.volume.halt(None)

    def reboot(self) -> None:
        """Leave the directory as the next process finds it; this one has ended."""
        old = self.volume
        assert old.remains is not None
        self.volume = Volume(self._random, old.remains)
        old.close()

    def heal(self) -> None:
        """Let the disk be sound, and restart a process that has given up on its store."""
        if not self.is_alive or isinstance(self.keeper.failure, RunStoreDamaged):
            self.close()
            self.reboot()
            self.open()
        self.volume.heal()

    def _trim_log(self, op: OpNumber, batch_hash: bytes) -> None:
        if self.is_alive:
            super()._trim_log(op, batch_hash)

    # ------------------------------------------------------------ checkpoints

    def _at_mark(self, state: StoreState) -> None:
        self.offered = checkpoint_at(state) if self.transfer.is_wanted else None
        self.transfer.reach_mark(checkpoint_at(state), self.store_op)

    def give(self) -> bool:
        """Cut the snapshot into chunks, which must be true; return whether there were any."""
        checkpoint, self.offered = self.offered, None
        assert checkpoint is not None
        with quietly():
            hashes = self.transfer.export_chunks(checkpoint)
        if hashes is None:
            return False
        chunks = [self.transfer.read_chunk(checkpoint, known) for known in hashes]
        if (checkpoint, chunks) != self._truth_at(checkpoint.op):
            raise Violation(f"the checkpoint of batch {checkpoint.op} is given with other rows")
        return True

    def take(self) -> bool:
        """Take another replica's store of the whole log; return whether that is in force now.

        Raises `sqlite3.Error` where the disk fails, which stops a replica.
        """
        checkpoint, chunks = self._truth_at(len(self.log.batches))
        hashes = tuple(map(hash128, chunks))
        here = self.transfer.collect(checkpoint, hashes)
        for known, data in zip(hashes, chunks, strict=True):
            if known not in here:
                self.transfer.stage(known, data)
                self.volume.step("stage")
        with quietly():
            is_built = self.transfer.build(checkpoint) == checkpoint.content_id
        self.volume.step("built")
        if not (is_built and self.is_alive):
            return False
        replaced_op, self.store_op, self.base_op = self.store_op, checkpoint.op, checkpoint.op
        self.volume.step("flipped")
        self.transfer.install(checkpoint)
        self.keeper.close(is_replaced=True)
        self._open_in_force()
        self._stores.remove(replaced_op)
        return True

    # ------------------------------------------------------------ what must hold

    def _truth_at(self, op: int) -> tuple[Checkpoint, list[bytes]]:
        if op not in self._true:
            with closing(open_database(MemoryLocation(), GROUP_ID, base_op=0)) as database:
                database.apply(self.log.batches[:op])
                chunks = list(read_chunks(database.connection))
                self._true[op] = checkpoint_at(database.state), chunks
        return self._true[op]

    def check_cut(self, loss: Loss | None) -> None:
        """Raise `Violation` unless the store would be whole and true if the process ended now."""
        volume = Volume(self._random, self.volume.left_by(loss))
        try:
            place = FileLocation(volume.directory, file_of(self.store_op))
            with quietly(), closing(self._open_database(place)) as database:
                self.check_rows(database.connection, database.state.applied_op)
        finally:
            volume.close()

    def check_rows(self, connection: sqlite3.Connection, op: int) -> None:
        """Raise `Violation` unless tables and indexes are those of a store at this batch."""
        try:
            (verdict,) = connection.execute("PRAGMA integrity_check(1)").fetchone()
            if verdict == "ok" and list(read_chunks(connection)) == self._truth_at(op)[1]:
                return
        except (sqlite3.Error, RunStoreDamaged) as error:
            verdict = str(error)
        raise Violation(f"the store at batch {op} is not what the log made: {verdict}")
