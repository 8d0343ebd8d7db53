"""Read a run store through a temporary copy, whether or not an engine has it open.

SQLite writes companion files even when it only reads, and a reader must not change a directory that
it does not own (RS-17). The database and then its WAL are therefore copied to a temporary
directory.

An engine may write meanwhile. Any page that it copies into the database during the copy is also in
the WAL, which takes precedence, provided that the WAL was not restarted. The WAL's header is
compared before and after the copy to check that.
"""

import errno
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
lazy import sqlite3

from fusee.base.errors import DirectoryRefused
from fusee.base.limits import MIB
from fusee.store.location import FileLocation, file_of
from fusee.store.validation import FOUND_DAMAGED, StoreRejected, open_database
lazy from fusee.log.superblock import Superblock
lazy from fusee.store.database import Database

TRIES_MAX = 5
"""The most attempts to copy. Without readers, the WAL restarts every 16 MiB of writes."""
_WAL_HEADER_BYTES = 32


def open_copy(directory: Path, superblock: Superblock, begin_op: int) -> Database:
    """Open a copy of a directory's active run store. The log starts after batch `begin_op`.

    The copy's files are already unlinked, so closing it frees their space. Raises `StoreRejected`
    if the store is missing or invalid (RS-6), `DirectoryRefused` if it cannot be read now, and
    `OSError`.
    """
    place = CopyLocation(directory, file_of(superblock.store_op))
    if begin_op == 0 and place.is_marked_damaged:
        raise StoreRejected(
            f"{place.name} was found damaged; the log still has all its data", FOUND_DAMAGED
        )
    # A copy is never rebuilt here, even if the log would allow it.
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
        """Yield nothing: the owner may be writing the file."""
        yield from ()

    def set_aside(self) -> None:
        """Fail: a reader must not move the owner's files."""
        raise AssertionError(f"{self.name} is in a directory that this process does not own")

    @property
    def is_marked_damaged(self) -> bool:
        """Whether its owner has found it damaged."""
        return self._original.is_marked_damaged

    def mark_damaged(self) -> None:
        """Do nothing: the owner will find the damage itself."""

    def renew_wal(self) -> None:
        """Do nothing: a copy need not be durable."""


def _copied(path: Path) -> sqlite3.Connection:
    """Return a connection to a copy whose files are unlinked, so that nothing is left behind."""
    try:
        with tempfile.TemporaryDirectory(prefix="fusee-") as place:
            _copy(path, Path(place) / path.name)
            connection = FileLocation(Path(place), path.name).connect()
            # Otherwise SQLite would look its files up by name again.
            connection.execute("PRAGMA locking_mode = EXCLUSIVE")
            connection.execute("SELECT count(*) FROM sqlite_schema").fetchone()
            return connection
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        raise DirectoryRefused(
            f"{path} must be copied to be read, but {tempfile.gettempdir()} has no room for its"
            f" {path.stat().st_size // MIB + 1} MiB. Free some space, or set TMPDIR to a larger"
            " directory"
        ) from error


def _copy(path: Path, to: Path) -> None:
    wal = _wal_of(path)
    for _ in range(TRIES_MAX):
        before = _header(wal)
        shutil.copyfile(path, to)
        _wal_of(to).unlink(missing_ok=True)
        with suppress(FileNotFoundError):  # There is no WAL, or it was just removed.
            shutil.copyfile(wal, _wal_of(to))
        if _header(wal) == before:
            return
    raise DirectoryRefused(
        f"{path} changes faster than it can be copied: its engine is busy. Try again later, or"
        " stop the engine first"
    )


def _wal_of(path: Path) -> Path:
    return path.with_name(f"{path.name}-wal")


def _header(wal: Path) -> bytes | None:
    """Return the WAL's header, which changes when the WAL restarts, or None without a WAL."""
    try:
        with wal.open("rb") as file:
            return file.read(_WAL_HEADER_BYTES)
    except FileNotFoundError:
        return None
