"""The real run store files, opened through the simulator's VFS."""

from __future__ import annotations

import errno
from typing import TYPE_CHECKING, BinaryIO

from fusee.store.location import FileLocation, file_of
from fusee.store.stores import StoreFiles
from sim.files import vfs

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator


class VfsLocation(FileLocation):
    """One database."""

    piece_pages = 4

    def connect(self) -> sqlite3.Connection:
        """Return a connection."""
        with vfs.connecting():
            return super().connect()

    def peek(self) -> Iterator[sqlite3.Connection]:
        """Yield connections that change nothing."""
        with vfs.connecting():
            yield from super().peek()

    def _flush_range(self, offset: int, size_bytes: int, wal: BinaryIO | None) -> None:
        if vfs.write_back(self._side("" if wal is None else "-wal")):
            raise OSError(errno.EIO, "the disk has failed")


class VfsStores(StoreFiles):
    """The databases of one directory."""

    def place(self, store_op: int) -> VfsLocation:
        """Return the place of one of them."""
        return VfsLocation(self._directory, file_of(store_op))
