"""The database files of one replica, and the checkpoint chunks that it sends and receives.

The superblock names the active database (`file_of`). A second one may exist next to it: one that is
being built from another replica's checkpoint, or the one that it has just replaced.
"""

import re
from collections.abc import Callable
from typing import Protocol
lazy import sqlite3
lazy from pathlib import Path

from fusee.io.disk.mounts import free_bytes
from fusee.store.checkpoint.chunks import ChunkFiles, Chunks
from fusee.store.location import DatabaseLocation, FileLocation, file_of

_STORE = re.compile(r"runs(-\d+)?\.db")


class Stores(Protocol):
    """The storage for a replica's databases and chunks."""

    given: Chunks
    """The chunks of this replica's store, for other replicas."""
    taken: Chunks
    """The chunks received from another replica."""

    def place(self, store_op: int) -> DatabaseLocation:
        """Return the location of the database with this `store_op`."""
        ...

    def free_bytes(self) -> int:
        """Return the free space that is available for databases."""
        ...

    def snapshot(self, store_op: int) -> sqlite3.Connection:
        """Return a connection that sees a database as it is now, whatever is written later."""
        ...

    def remove(self, store_op: int) -> None:
        """Remove a database if it exists. It must not be open."""
        ...

    def keep(self, store_op: int) -> None:
        """Remove all databases except this one."""
        ...


class StoreFiles:
    """The databases in the directory of a replica."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.given: Chunks = ChunkFiles(directory / "runs-given")
        self.taken: Chunks = ChunkFiles(directory / "runs-taken")

    def place(self, store_op: int) -> DatabaseLocation:
        """Return the location of the database with this `store_op`."""
        return FileLocation(self._directory, file_of(store_op))

    def free_bytes(self) -> int:
        """Return the file system's free space for an unprivileged user."""
        return free_bytes(self._directory)

    def snapshot(self, store_op: int) -> sqlite3.Connection:
        """Return a connection in a read transaction. Until it is closed the WAL grows."""
        connection = self.place(store_op).connect()
        connection.execute("BEGIN")
        connection.execute("SELECT value FROM state").fetchone()
        return connection

    def remove(self, store_op: int) -> None:
        """Remove a database and its companion files."""
        self._remove(lambda file: file == file_of(store_op))

    def keep(self, store_op: int) -> None:
        """Remove all databases except this one."""
        self._remove(lambda file: file != file_of(store_op))

    def _remove(self, is_old: Callable[[str], bool]) -> None:
        for path in self._directory.iterdir():
            found = _STORE.match(path.name)
            if found is not None and is_old(found[0]):
                path.unlink()
