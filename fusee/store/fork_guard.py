"""Let a forked child use SQLite, but not close or reopen its parent's databases (RS-31, RS-55).

SQLite tracks its process's file locks in memory. A child inherits that memory, but not the locks.
It also inherits the mutexes that other threads held, but not those threads.
"""

import sqlite3
from contextlib import suppress
from weakref import WeakKeyDictionary
lazy from pathlib import Path

from fusee.base.errors import DirectoryRefused
from fusee.io.host import fork

STATIC_MUTEXES = {"MAIN": 2, "MEM": 3, "OPEN": 4, "PRNG": 5, "PMEM": 7, "VFS1": 11}
"""The mutexes that a child releases, as sqlite3.h numbers them.

They guard counters, random bytes, and lists that stay valid halfway through a change. That is not
true of LRU, which guards a page cache that connections share only in unusual builds.
"""

_own: WeakKeyDictionary[sqlite3.Connection, tuple[int, int] | None] = WeakKeyDictionary()
"""The open connections, with the device and inode of their files."""
_inherited: dict[sqlite3.Connection, tuple[int, int] | None] = {}


def register(connection: sqlite3.Connection, path: Path | None) -> None:
    """Register a connection to a file, or to a database in memory."""
    with suppress(FileNotFoundError):  # A deleted file cannot be reopened.
        _own[connection] = None if path is None else fork.identity(path)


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


def _release_mutexes_in_child() -> None:
    """Release SQLite's global mutexes, unless this build of Python hides SQLite's functions."""
    with suppress(ImportError, OSError, AttributeError):
        import _sqlite3
        import ctypes

        library = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
        library.sqlite3_mutex_alloc.restype = ctypes.c_void_p
        for number in STATIC_MUTEXES.values():
            mutex = ctypes.c_void_p(library.sqlite3_mutex_alloc(number))
            library.sqlite3_mutex_try(mutex)  # Afterwards it is held, by this thread or a lost one.
            library.sqlite3_mutex_leave(mutex)


fork.call_in_child(_keep_open_in_child)
fork.call_in_child(_release_mutexes_in_child)
