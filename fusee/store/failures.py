"""Classify SQLite errors as damage, a failing disk or a full disk."""

import sqlite3

from fusee.base.errors import EngineError, Overloaded, RunStoreDamaged, StorageFull

_DAMAGE = sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB
_WRONG_TYPE_MESSAGES = "Could not decode to UTF-8", "JSON cannot hold BLOB"
"""SQLite's messages for a value whose type was damaged. Neither has its own error code."""


class WriteBackFailed(sqlite3.OperationalError):
    """An early write-back failed. It counts as a failure of SQLite's own flush (RS-36)."""

    sqlite_errorcode = sqlite3.SQLITE_IOERR_FSYNC


def is_damage(error: BaseException) -> bool:
    """Whether the file is damaged. An I/O error or a lack of descriptors does not show that."""
    if isinstance(error, sqlite3.OperationalError) and str(error).startswith(_WRONG_TYPE_MESSAGES):
        return True
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    return isinstance(error, RunStoreDamaged) or code in _DAMAGE


def is_flush_failure(error: BaseException) -> bool:
    """Whether a flush failed, so that writes that had succeeded may be lost."""
    return getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_IOERR_FSYNC


def classify_write_error(error: BaseException) -> BaseException:
    """Return `RunStoreDamaged` if the failed transaction must not be retried, else `error`.

    A full disk is temporary. After a failed flush the disk's contents are unknown, and a second
    flush would falsely report success.
    """
    if not isinstance(error, sqlite3.Error):
        return error
    code = getattr(error, "sqlite_errorcode", sqlite3.SQLITE_FULL)
    if isinstance(error, sqlite3.OperationalError) and code & 0xFF != sqlite3.SQLITE_IOERR:
        return error
    return RunStoreDamaged(f"the run store cannot be written: {error}")


def unreadable(error: BaseException) -> EngineError:
    """Return the error for a list or count that cannot read the store."""
    return EngineError(f"the run store cannot be read: {error}")


def error_for_waiters(error: BaseException) -> EngineError:
    """Return the error for callers that are waiting for a store whose transactions fail."""
    if isinstance(error, RunStoreDamaged):
        return error
    text = f"the run store lacks the newest records, and cannot be written now: {error!r}"
    if isinstance(error, sqlite3.Error) and "disk is full" in str(error):
        return StorageFull(f"{text}. Nothing is lost. Free space on its disk, and try again")
    return Overloaded(f"{text}. Nothing is lost; try again later")
