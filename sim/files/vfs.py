"""An SQLite VFS that wraps the default one, and asks a `Disk` before each file operation.

Locks, shared memory and names are left to SQLite. Nothing is really flushed: the `Disk` models what
is durable. The structure layouts are those of sqlite3.h, which SQLite keeps stable.
"""

from __future__ import annotations

import _sqlite3
import ctypes
from contextlib import contextmanager
from ctypes import CFUNCTYPE, POINTER, c_char_p, c_int, c_int64, c_void_p
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from sim.unsupported import UnsupportedPython

if TYPE_CHECKING:
    from collections.abc import Generator

OK = 0

_Open = CFUNCTYPE(c_int, c_void_p, c_void_p, c_void_p, c_int, c_void_p)
_Delete = CFUNCTYPE(c_int, c_void_p, c_char_p, c_int)
_Close = CFUNCTYPE(c_int, c_void_p)
_Transfer = CFUNCTYPE(c_int, c_void_p, c_void_p, c_int, c_int64)
_Truncate = CFUNCTYPE(c_int, c_void_p, c_int64)
_Sync = CFUNCTYPE(c_int, c_void_p, c_int)


class _Vfs(ctypes.Structure):
    """`sqlite3_vfs`, version 3."""

    _fields_ = (
        ("numbers", c_int * 3),
        ("next", c_void_p),
        ("name", c_char_p),
        ("app_data", c_void_p),
        ("open", _Open),
        ("delete", _Delete),
        ("others", c_void_p * 14),
    )


class _Methods(ctypes.Structure):
    """`sqlite3_io_methods`, version 3."""

    _fields_ = (
        ("version", c_int),
        ("close", _Close),
        ("read", _Transfer),
        ("write", _Transfer),
        ("truncate", _Truncate),
        ("sync", _Sync),
        ("others", c_void_p * 13),
    )


class Disk(Protocol):
    """Is called before each file operation, and returns `OK` or an error code."""

    def read(self, path: Path) -> int:
        """A file is about to be read."""
        ...

    def write(self, path: Path, offset: int, data: bytes) -> tuple[int, int]:
        """Return the code, and how many bytes are written: a write that fails may do some."""
        ...

    def truncate(self, path: Path, size_bytes: int) -> int:
        """A file is about to get another size."""
        ...

    def sync(self, path: Path) -> int:
        """Flush a file."""
        ...

    def write_back(self, path: Path) -> int:
        """Flush a part of a file early."""
        ...

    def delete(self, path: Path) -> int:
        """A file is about to be removed."""
        ...


class _File(NamedTuple):
    path: Path
    usual: _Methods


class _Shim:
    """The registered VFS. It lives as long as the process, because SQLite points into it."""

    def __init__(self) -> None:
        try:
            self.library = library = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
            library.sqlite3_vfs_find.restype = POINTER(_Vfs)
        except (OSError, AttributeError) as error:
            raise UnsupportedPython(
                f"the SQLite of this Python takes no VFS ({error}); use one that is linked to"
                " libsqlite3, as those of Debian and conda-forge are"
            ) from None
        self.disks: dict[Path, Disk] = {}
        """By directory."""
        self.mistakes: list[BaseException] = []
        """What disks have raised: SQLite, which has called them, lets nothing through."""
        self.usual: _Vfs = library.sqlite3_vfs_find(None).contents
        self.vfs = _Vfs.from_buffer_copy(self.usual)
        self.vfs.name = b"fusee-sim"
        self.vfs.open, self.vfs.delete = _Open(self._open), _Delete(self._delete)
        self._files: dict[int, _File] = {}
        self._methods: dict[int, _Methods] = {}

    def ask(self, path: Path, what: str, *details: Any, gone: Any = OK) -> Any:
        disk = self.disks.get(path.parent)
        try:
            return gone if disk is None else getattr(disk, what)(path, *details)
        except BaseException as error:
            self.mistakes.append(error)
            return gone

    def _open(self, vfs: int, name: int | None, file: int, flags: int, out: int | None) -> int:
        code: int = self.usual.open(vfs, name, file, flags, out)
        if code == OK and name:
            pointer = c_void_p.from_address(file)
            assert pointer.value is not None
            path = Path(ctypes.string_at(name).decode())
            self._files[file] = _File(path, _Methods.from_address(pointer.value))
            pointer.value = ctypes.addressof(self._methods_like(pointer.value))
        return code

    def _methods_like(self, address: int) -> _Methods:
        if address not in self._methods:
            ours = self._methods[address] = _Methods.from_buffer_copy(
                _Methods.from_address(address)
            )
            ours.close, ours.sync = _Close(self._close), _Sync(self._sync)
            ours.read, ours.write = _Transfer(self._read), _Transfer(self._write)
            ours.truncate = _Truncate(self._truncate)
        return self._methods[address]

    def _delete(self, vfs: int, name: bytes, _: int) -> int:
        return self.ask(Path(name.decode()), "delete") or self.usual.delete(vfs, name, 0)

    def _close(self, file: int) -> int:
        return self._files.pop(file).usual.close(file)

    def _read(self, file: int, buffer: int, size_bytes: int, offset: int) -> int:
        path, usual = self._files[file]
        return self.ask(path, "read") or usual.read(file, buffer, size_bytes, offset)

    def _write(self, file: int, buffer: int, size_bytes: int, offset: int) -> int:
        path, usual = self._files[file]
        data = ctypes.string_at(buffer, size_bytes)
        code, done_bytes = self.ask(path, "write", offset, data, gone=(OK, size_bytes))
        return (done_bytes and usual.write(file, buffer, done_bytes, offset)) or code

    def _truncate(self, file: int, size_bytes: int) -> int:
        path, usual = self._files[file]
        return self.ask(path, "truncate", size_bytes) or usual.truncate(file, size_bytes)

    def _sync(self, file: int, _: int) -> int:
        return self.ask(self._files[file].path, "sync")


_shim = cache(_Shim)


def check() -> None:
    """Raise `UnsupportedPython` if SQLite takes no VFS, or any error that a disk has raised."""
    shim = _shim()
    mistakes, shim.mistakes = shim.mistakes, []
    if mistakes:
        raise mistakes[0]


def write_back(path: Path) -> int:
    """Tell the disk of an early write-back, which does not pass through SQLite."""
    return _shim().ask(path, "write_back")


def mount(directory: Path, disk: Disk) -> None:
    """Let a disk be under the files of a directory."""
    _shim().disks[directory] = disk


def unmount(directory: Path) -> None:
    """Connections that are left go on, and nobody hears of them."""
    del _shim().disks[directory]


@contextmanager
def connecting() -> Generator[None]:
    """Connections that are made meanwhile go through this VFS, for as long as they live."""
    shim = _shim()
    shim.library.sqlite3_vfs_register(ctypes.byref(shim.vfs), 1)
    try:
        yield
    finally:
        shim.library.sqlite3_vfs_register(ctypes.byref(shim.usual), 1)
