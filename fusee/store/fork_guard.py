"""Keep a forked child from closing or reopening its parent's SQLite files (RS-31).

SQLite tracks its process's file locks in memory. A child inherits that memory, but not the locks.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from fusee.base.errors import DirectoryRefused
from fusee.io.host import fork

if TYPE_CHECKING:
    import sqlite3
    from pathlib import Path

_own: WeakKeyDictionary[sqlite3.Connection, tuple[int, int]] = WeakKeyDictionary()
"""The open connections, with the device and inode of their files."""
_inherited: dict[sqlite3.Connection, tuple[int, int]] = {}


def register(connection: sqlite3.Connection, path: Path) -> None:
    """Register a connection to a file."""
    with suppress(FileNotFoundError):  # A deleted file cannot be reopened.
        _own[connection] = fork.identity(path)


def unregister(connection: sqlite3.Connection) -> bool:
    """Unregister a connection. Return whether this process may close it."""
    _own.pop(connection, None)
    return connection not in _inherited


def check_not_inherited(path: Path) -> None:
    """Raise `DirectoryRefused` if the file was open at the fork, so SQLite would not lock it."""
    if _inherited and fork.identity(path) in _inherited.values():
        raise DirectoryRefused(
            f"{path} was open when this process was forked, so SQLite cannot lock it here. Fork"
            " before any engine opens it, or start a fresh process (multiprocessing: 'spawn')"
        )


def _keep_open_in_child() -> None:
    inherited = dict(_own)
    if not inherited:
        return
    _own.clear()
    _inherited.update(inherited)
    import ctypes

    for connection in inherited:
        # Leak a reference. Otherwise the interpreter would close the connection at exit.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(connection))


fork.call_in_child(_keep_open_in_child)
