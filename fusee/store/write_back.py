"""Write the run store's pages to the disk early and in small pieces (RS-35).

SQLite flushes its WAL in a savepoint, and the main file after it has copied the whole WAL into it.
Each of these flushes would have megabytes to write, and the log's writes would wait for it. Both
stay, and durability depends on them alone, but they find little left to do.

SQLite does not flush the main file while a reader keeps it from copying the WAL's end. So:

1. The batches are committed without a flush, and the WAL is written back.
2. A reader takes a snapshot.
3. An empty transaction makes the savepoint. SQLite copies the WAL up to the snapshot.
4. The reader ends, and the pages that were copied are written back.
5. SQLite copies the last transaction, and flushes the main file.
"""

import sqlite3
from array import array
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from struct import Struct

from fusee.store.location import PAGE_BYTES, FileLocation
lazy from fusee.log.batch import Batch
lazy from fusee.store.database import Database

type Pace = Callable[[Callable[[], None]], bool]
"""Calls a flush at a good time, or returns False to leave the rest to SQLite."""

_WAL_HEADER = Struct(">16x8s8x")
"""The salt, which changes whenever SQLite restarts the WAL."""
_FRAME = Struct(f">I4x8s8x{PAGE_BYTES}x")
"""The number of the page, from 1, and the salt."""


class WriteBack:
    """Applies batches to a database in files. Use it on the thread of the transactions."""

    def __init__(self, database: Database, place: FileLocation) -> None:
        self._database = database
        self._place = place
        self._salt: bytes = b""
        self._pages = array("I")
        """The page in each frame of the WAL that has been written back."""

    def apply(self, batches: Sequence[Batch], pace: Pace, *, is_savepoint: bool) -> None:
        """Do what `Database.apply` does. After an error, the batches may have been applied."""
        database = self._database
        if batches:
            database.apply(batches)
        is_paced = self._flush_wal(pace)
        if not is_savepoint:
            return
        first, changed_rows = database.copied_frames, database.changed_rows
        with ExitStack() as reader:
            if is_paced and len(self._pages) > first and not self._place.is_empty:
                with suppress(sqlite3.Error, OSError):
                    connection = reader.enter_context(closing(self._place.connect()))
                    connection.executescript("BEGIN; PRAGMA user_version")
            database.apply((), is_savepoint=True)
        database.changed_rows = changed_rows
        if database.copied_frames:
            self._flush_pages(sorted(set(self._pages[first : database.copied_frames])), pace)
            database.copy_wal()

    def _flush_wal(self, pace: Pace) -> bool:
        """Write back the WAL's new whole pieces. Return whether none is left."""
        place = self._place
        piece_bytes = place.piece_pages * _FRAME.size
        with suppress(OSError), place.open_wal() as wal:
            (salt,) = _WAL_HEADER.unpack(wal.read(_WAL_HEADER.size).ljust(_WAL_HEADER.size))
            if salt != self._salt:
                self._salt, self._pages = salt, array("I")
            offset = wal.seek(_WAL_HEADER.size + len(self._pages) * _FRAME.size)
            while len(piece := wal.read(piece_bytes)) == piece_bytes:
                pages = [page for page, its_salt in _FRAME.iter_unpack(piece) if its_salt == salt]
                if len(pages) < place.piece_pages:
                    break
                if not pace(partial(place.write_back, offset, piece_bytes, wal)):
                    return False
                self._pages.extend(pages)
                offset += piece_bytes
            return True
        return False

    def _flush_pages(self, pages: Sequence[int], pace: Pace) -> None:
        """Write back pages of the main file, which are given in ascending order."""
        place = self._place
        for first in range(0, len(pages), place.piece_pages):
            piece = pages[first : first + place.piece_pages]
            start, end = (piece[0] - 1) * PAGE_BYTES, piece[-1] * PAGE_BYTES
            if not pace(partial(place.write_back, start, end - start)):
                return
