"""What an error of SQLite means for a run store: damage, a disk that fails, or one that is full."""

from __future__ import annotations

import sqlite3

from fusee.base.errors import EngineError, Overloaded, RunStoreDamaged, StorageFull

_DAMAGE = sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB
_OF_NO_TYPE = "Could not decode to UTF-8", "JSON cannot hold BLOB"
"""What is said of a value that damage has made another type of. Neither has a code of its own."""


def is_damage(error: BaseException) -> bool:
    """Whether the file is at fault. A failing disk or a lack of descriptors may hide a good one."""
    if isinstance(error, sqlite3.OperationalError) and str(error).startswith(_OF_NO_TYPE):
        return True
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    return isinstance(error, RunStoreDamaged) or code in _DAMAGE


def is_of_a_flush(error: BaseException) -> bool:
    """Whether writes may be lost that had succeeded."""
    return getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_IOERR_FSYNC


def judged(error: BaseException) -> BaseException:
    """Return `RunStoreDamaged` for a transaction that must not be tried again, else its error.

    A full disk may pass. After a failed flush nobody knows what the disk holds, and the next one
    would succeed.
    """
    if not isinstance(error, sqlite3.Error):
        return error
    code = getattr(error, "sqlite_errorcode", sqlite3.SQLITE_FULL)
    if isinstance(error, sqlite3.OperationalError) and code & 0xFF != sqlite3.SQLITE_IOERR:
        return error
    return RunStoreDamaged(f"the run store cannot be written: {error}")


def unreadable(error: BaseException) -> EngineError:
    """Return what those hear whose list cannot be read."""
    return EngineError(f"the run store cannot be read: {error}")


def told(error: BaseException) -> EngineError:
    """Return what those hear who wait for a store whose transactions fail."""
    if isinstance(error, RunStoreDamaged):
        return error
    text = f"the run store lacks the newest records, and cannot be written now: {error!r}"
    if isinstance(error, sqlite3.Error) and "disk is full" in str(error):
        return StorageFull(f"{text}. Nothing is lost. Make room on its disk, and ask again")
    return Overloaded(f"{text}. Nothing is lost; ask again later")
