"""The simulated disk under a run store. It provides exactly the guarantees that SQLite gives.

After a crash the database is in the state of one commit: the last savepoint, or any later commit.
The caller of `crash` chooses which. `tests/store/test_kills.py` checks that SQLite keeps this
guarantee on a real disk, and `sim/files` checks it on a failing disk.
"""

import sqlite3
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any

from fusee.base.checksum import hash128
from fusee.store.location import Connection
from fusee.testing.world.device import PowerLost
from fusee.testing.world.disk import FREE_BYTES
lazy from fusee.store.checkpoint.chunks import Chunks

IMAGES_MAX = 16
Image = Connection
"""An in-memory database that holds the state after one commit, and never changes.

Images are not bytes, because SQLite before 3.36 may lack `Connection.serialize`.
"""
ChooseImage = Callable[[Sequence[Image]], Image]


class StoreDisk:
    """A `fusee.store.location.DatabaseLocation` that successive processes share."""

    name = "runs.db"

    def __init__(self, before: Callable[[str], None] | None = None) -> None:
        """`before` is called with each statement, and may raise for a full disk or a crash."""
        self._before = before
        self._images: list[Image] = []
        """The last savepoint, followed by the images of later commits."""
        self._connection: _ImageConnection | None = None
        self.is_marked_damaged = False

    @property
    def is_empty(self) -> bool:
        """Whether there is no database."""
        return not self._images

    def connect(self) -> sqlite3.Connection:
        """Return the open connection, or open a new one."""
        if self._connection is None or self._connection.is_closed:
            self._connection = _ImageConnection(self._before, self._note)
            if self._images:
                self._images[-1].backup(self._connection)
        return self._connection

    def peek(self) -> Iterator[sqlite3.Connection]:
        """Yield nothing, because there is no WAL."""
        yield from ()

    def set_aside(self) -> None:
        """Discard the database."""
        self._forget()
        self._images.clear()
        self.is_marked_damaged = False

    def mark_damaged(self) -> None:
        """Remember that the database is damaged."""
        self.is_marked_damaged = True

    def renew_wal(self) -> None:
        """Do nothing, because there is no WAL."""

    def set_back(self, earlier: StoreDisk) -> None:
        """Take over the last commit of another disk."""
        self._forget()
        self._images, self.is_marked_damaged = earlier._images[-1:], earlier.is_marked_damaged

    def crash(self, choose: ChooseImage) -> None:
        """Simulate a crash. `choose` gets the images, oldest first, and picks the survivor."""
        self._forget()
        if self._images:
            self._images = [choose(self._images)]

    def close(self) -> None:
        """Simulate a clean exit, which keeps the last commit."""
        self.crash(lambda images: images[-1])

    def _forget(self) -> None:
        if self._connection is not None:
            self._connection.is_forgotten = True
        self._connection = None

    def _note(self, image: Image, is_savepoint: bool) -> None:
        if is_savepoint:
            self._images.clear()
        elif len(self._images) == IMAGES_MAX:
            del self._images[1]
        self._images.append(image)


class _ImageConnection(Connection):
    """An in-memory database that reports an image of itself after each commit."""

    def __init__(
        self, before: Callable[[str], None] | None, note: Callable[[Image, bool], None]
    ) -> None:
        super().__init__(":memory:", isolation_level=None)
        self._before = before
        self._note = note
        self.is_forgotten = False
        """Whether its process has crashed, so that further statements must not reach the disk."""
        self.is_closed = False
        self._is_flushed = False
        self._changes = 0

    def close(self) -> None:
        """Close the connection."""
        self.is_closed = True
        super().close()

    def execute(self, sql: str, *parameters: Any) -> sqlite3.Cursor:
        """Execute a statement, and record an image if it committed changes."""
        if self._before is not None:
            self._before(sql)
        if self.is_forgotten and sql == "BEGIN IMMEDIATE":
            raise PowerLost
        cursor = super().execute(sql, *parameters)
        if sql.startswith("PRAGMA synchronous"):
            self._is_flushed = sql.endswith("FULL")
        elif not self.in_transaction and self.total_changes != self._changes:
            self._changes = self.total_changes
            if sql != "ROLLBACK" and not self.is_forgotten:
                self._note(_copy(self), self._is_flushed)
        return cursor


def _copy(database: sqlite3.Connection) -> Connection:
    copy = Connection(":memory:", isolation_level=None, check_same_thread=False)
    database.backup(copy)
    return copy


class StoreDisks:
    """Implements `fusee.store.stores.Stores` for one machine."""

    def __init__(self) -> None:
        self.given: Chunks = ChunkMemory()
        self.taken: Chunks = ChunkMemory()
        self.room_bytes = FREE_BYTES
        self._disks: dict[int, StoreDisk] = {}

    def place(self, store_op: int) -> StoreDisk:
        """Return one of the databases."""
        return self._disks.setdefault(store_op, StoreDisk())

    def free_bytes(self) -> int:
        """Return how much room there is for checkpoints."""
        return self.room_bytes

    def snapshot(self, store_op: int) -> sqlite3.Connection:
        """Return a copy of one database."""
        return _copy(self._disks[store_op].connect())

    def remove(self, store_op: int) -> None:
        """Remove one database."""
        self._disks.pop(store_op, None)

    def keep(self, store_op: int) -> None:
        """Remove all databases but one."""
        self._disks = {op: disk for op, disk in self._disks.items() if op == store_op}

    def set_back(self, earlier: StoreDisks) -> None:
        """Take over another machine's databases, as when a volume snapshot is restored."""
        self._disks = {}
        for store_op, disk in earlier._disks.items():
            self.place(store_op).set_back(disk)

    def crash(self, choose: ChooseImage) -> None:
        """Simulate a crash; see `StoreDisk.crash`."""
        for disk in self._disks.values():
            disk.crash(choose)

    def close(self) -> None:
        """Simulate a clean exit."""
        for disk in self._disks.values():
            disk.close()


class ChunkMemory:
    """An in-memory `fusee.store.checkpoint.chunks.Chunks`. Unflushed chunks survive a crash."""

    def __init__(self) -> None:
        self._chunks: dict[bytes, bytes] = {}

    def put(self, data: bytes) -> bytes:
        """Store a chunk and return its hash."""
        known = hash128(data)
        self._chunks[known] = data
        return known

    def get(self, known: bytes) -> bytes | None:
        """Return a chunk."""
        return self._chunks.get(known)

    def keep(self, chunks: Collection[bytes]) -> None:
        """Remove all but these."""
        self._chunks = {known: data for known, data in self._chunks.items() if known in chunks}
