"""Connections that a forked child has of its parent: it neither closes nor adds to them (RS-31).

SQLite keeps in memory which locks its process has. A child has that memory, and none of the locks.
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
"""Those that are open, with device and inode of their files."""
_inherited: dict[sqlite3.Connection, tuple[int, int]] = {}


def opened(connection: sqlite3.Connection, path: Path) -> None:
    """Note a connection to a file."""
    with suppress(FileNotFoundError):  # Then nobody finds it by that name any more.
        _own[connection] = fork.identity(path)


def let_go(connection: sqlite3.Connection) -> bool:
    """Forget a connection; return whether this process may close it."""
    _own.pop(connection, None)
    return connection not in _inherited


def check_not_inherited(path: Path) -> None:
    """Raise `DirectoryRefused` for a file of which this process would take no lock."""
    if _inherited and fork.identity(path) in _inherited.values():
        raise DirectoryRefused(
            f"{path} was open when this process was forked, so SQLite cannot lock it here. Fork"
            " before any engine opens it, or start the process anew (multiprocessing: 'spawn')"
        )


def _keep_open_in_child() -> None:
    inherited = dict(_own)
    if not inherited:
        return
    _own.clear()
    _inherited.update(inherited)
    import ctypes

    for connection in inherited:
        # A reference that nobody has: all others end with the interpreter, which closes it then.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(connection))


fork.call_in_child(_keep_open_in_child)
