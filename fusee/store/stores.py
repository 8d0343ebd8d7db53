"""The databases of one replica, and what travels between them and those of others.

One is in force, by the superblock (`file_of`). Another may lie beside it: one that is being built
of somebody else's checkpoint, or the one that it has replaced.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Protocol

from fusee.io.disk.mounts import free_bytes
from fusee.store.checkpoint.chunks import ChunkFiles
from fusee.store.location import FileLocation, file_of

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable
    from pathlib import Path

    from fusee.store.checkpoint.chunks import Chunks
    from fusee.store.location import DatabaseLocation

_STORE = re.compile(r"runs(-\d+)?\.db")


class Stores(Protocol):
    """Where the databases of a replica lie."""

    given: Chunks
    """Of the own store, for others."""
    taken: Chunks
    """Of another replica's, on their way here."""

    def place(self, store_op: int) -> DatabaseLocation:
        """Return the place of one of them."""
        ...

    def free_bytes(self) -> int:
        """Return how much room there is for them."""
        ...

    def snapshot(self, store_op: int) -> sqlite3.Connection:
        """Return a connection that sees a database as it is now, whatever is written later."""
        ...

    def remove(self, store_op: int) -> None:
        """Remove one, if it is there. Nobody has it open."""
        ...

    def keep(self, store_op: int) -> None:
        """Remove all but one."""
        ...


class StoreFiles:
    """The databases in the directory of a replica."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.given: Chunks = ChunkFiles(directory / "runs-given")
        self.taken: Chunks = ChunkFiles(directory / "runs-taken")

    def place(self, store_op: int) -> DatabaseLocation:
        """Return the place of one of them."""
        return FileLocation(self._directory, file_of(store_op))

    def free_bytes(self) -> int:
        """Return how much room the file system has for an ordinary user."""
        return free_bytes(self._directory)

    def snapshot(self, store_op: int) -> sqlite3.Connection:
        """Return a connection in a read transaction. Until it is closed the WAL grows."""
        connection = self.place(store_op).connect()
        connection.execute("BEGIN")
        connection.execute("SELECT value FROM state").fetchone()
        return connection

    def remove(self, store_op: int) -> None:
        """Remove one with what SQLite keeps beside it."""
        self._remove(lambda file: file == file_of(store_op))

    def keep(self, store_op: int) -> None:
        """Remove all but one."""
        self._remove(lambda file: file != file_of(store_op))

    def _remove(self, is_old: Callable[[str], bool]) -> None:
        for path in self._directory.iterdir():
            found = _STORE.match(path.name)
            if found is not None and is_old(found[0]):
                path.unlink()
