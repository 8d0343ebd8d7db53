"""A copy of a run store that is somebody else's, or nobody's just now: to be read by anybody.

SQLite writes beside a database that it only reads, and a reader must not change a directory that is
not its own (RS-17). So both files are copied to where temporary files go:

    the WAL's header ── the database ── the WAL ── the header again: the same?

An engine may write meanwhile. What it writes back into the database while that is copied is in the
WAL too, and counts from there, as long as it is the same WAL.
"""

from __future__ import annotations

import errno
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from fusee.base.errors import DirectoryRefused
from fusee.base.limits import MIB
from fusee.store.location import FileLocation, file_of
from fusee.store.validation import CONDEMNED, StoreRejected, open_database

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from fusee.log.superblock import Superblock
    from fusee.store.database import Database

TRIES_MAX = 5
"""A WAL begins anew each 16 MiB that an engine has written, if nobody reads."""
_WAL_HEADER_BYTES = 32


def open_copy(directory: Path, superblock: Superblock, begin_op: int) -> Database:
    """Open a copy of the run store in force in a directory whose log begins behind a batch.

    Its files are gone already, and their space is free once it is closed. Raises `StoreRejected`
    where the store is missing or not believed (RS-6), `DirectoryRefused` where it cannot be read
    now, and OSError.
    """
    place = CopyLocation(directory, file_of(superblock.store_op))
    if begin_op == 0 and place.is_condemned:
        raise StoreRejected(
            f"{place.name} was found damaged; the log beside it has it all", CONDEMNED
        )
    # A copy is never built anew here, whatever the log could do.
    return open_database(place, superblock.group_id, base_op=max(begin_op, 1))


class CopyLocation:
    """Implements `fusee.store.location.DatabaseLocation` for one thread."""

    def __init__(self, directory: Path, file: str) -> None:
        self._path = directory / file
        self._original = FileLocation(directory, file)
        self._connection: sqlite3.Connection | None = None
        self.name = self._original.name

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to copy."""
        return self._original.is_empty

    def connect(self) -> sqlite3.Connection:
        """Copy the database when first asked, and return the one connection to the copy."""
        if self._connection is None:
            self._connection = _copied(self._path)
        return self._connection

    def peek(self) -> Iterator[sqlite3.Connection]:
        """Its owner may be writing it."""
        yield from ()

    def set_aside(self) -> None:
        """It is not ours."""
        raise AssertionError(f"{self.name} is of another's directory")

    @property
    def is_condemned(self) -> bool:
        """Whether its owner has found it damaged."""
        return self._original.is_condemned

    def condemn(self) -> None:
        """Its owner will find out."""

    def renew_wal(self) -> None:
        """Nobody counts on a copy."""


def _copied(path: Path) -> sqlite3.Connection:
    """Return a connection to a copy whose files have no names any more: nothing is left behind."""
    try:
        with tempfile.TemporaryDirectory(prefix="fusee-") as place:
            _copy(path, Path(place) / path.name)
            connection = FileLocation(Path(place), path.name).connect()
            # Else it would look for its files by name.
            connection.execute("PRAGMA locking_mode = EXCLUSIVE")
            connection.execute("SELECT count(*) FROM sqlite_schema").fetchone()
            return connection
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        raise DirectoryRefused(
            f"{path} is copied to be read, and {tempfile.gettempdir()} has no room for its"
            f" {path.stat().st_size // MIB + 1} MiB. Free some, or set TMPDIR to a directory that"
            " has it"
        ) from error


def _copy(path: Path, to: Path) -> None:
    wal = _wal_of(path)
    for _ in range(TRIES_MAX):
        before = _header(wal)
        shutil.copyfile(path, to)
        _wal_of(to).unlink(missing_ok=True)
        with suppress(FileNotFoundError):  # None was there, or it has gone meanwhile.
            shutil.copyfile(wal, _wal_of(to))
        if _header(wal) == before:
            return
    raise DirectoryRefused(
        f"{path} changes faster than it can be copied: its engine writes much. Try again later, or"
        " close that first"
    )


def _wal_of(path: Path) -> Path:
    return path.with_name(f"{path.name}-wal")


def _header(wal: Path) -> bytes | None:
    """Return what tells one WAL from the next, None if there is none."""
    try:
        with wal.open("rb") as file:
            return file.read(_WAL_HEADER_BYTES)
    except FileNotFoundError:
        return None
