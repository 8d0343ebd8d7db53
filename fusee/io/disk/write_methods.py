"""The system calls that make a write durable.

A method consists of flags for opening a file and a function `put(fd, data, offset)` that returns
when the bytes are durable. The fastest method depends on the device, so `fusee.io.disk.calibration`
measures it.

`put` is on the engine's hottest path, so each one is a plain function around the system call.
"""

import errno
import os
import sys
from collections.abc import Callable
from enum import StrEnum

if sys.platform != "win32":
    import fcntl

Put = Callable[[int, "bytes | memoryview", int], None]

_RWF_DSYNC: int = getattr(os, "RWF_DSYNC", 0)
"""Zero in a Python built against an old C library, such as conda's, whatever the kernel.

The file is then opened with O_DSYNC, which has the same effect on every write.
"""


class Method(StrEnum):
    """How a write becomes durable. The values are kept in calibration.json: never rename one."""

    DIRECT = "direct"
    BUFFERED = "buffered"
    FULLFSYNC = "fullfsync"

    @property
    def label(self) -> str:
        """The name shown in logs and reports."""
        return _TITLES[self]


_TITLES = {
    Method.DIRECT: "O_DIRECT + RWF_DSYNC" if _RWF_DSYNC else "O_DIRECT + O_DSYNC",
    Method.BUFFERED: "buffered + fdatasync",
    Method.FULLFSYNC: "buffered + F_FULLFSYNC",
}


def candidate_methods() -> tuple[Method, ...]:
    """Return the methods worth measuring on this operating system, the preferred one first."""
    if sys.platform == "linux":
        return (Method.DIRECT, Method.BUFFERED)
    if sys.platform == "darwin":
        # On macOS, fsync leaves the data in the drive's cache, so only this method is durable.
        return (Method.FULLFSYNC,)
    return ()


def open_flags(method: Method) -> int:
    """Return the flags for os.open of an existing file that will be written."""
    if method is Method.DIRECT and sys.platform == "linux":
        return os.O_RDWR | os.O_DIRECT | (0 if _RWF_DSYNC else os.O_DSYNC)
    return os.O_RDWR


def put_of(method: Method) -> Put:
    """Return the function that writes durably by this method."""
    assert method in candidate_methods(), f"{method} does not exist on {sys.platform}"
    return _PUTS[method]


def sync_file(fd: int) -> None:
    """Make everything written to a descriptor durable, metadata too; works on directories."""
    if sys.platform == "darwin":
        fcntl.fcntl(fd, fcntl.F_FULLFSYNC)
    else:
        os.fsync(fd)


def short_write(written: int, size_bytes: int, offset: int) -> OSError:
    """Return the error for a write that was cut short without an error code."""
    return OSError(
        errno.EIO,
        f"the system wrote {written} of {size_bytes} bytes at offset {offset} and gave no error;"
        " the disk is full or failing",
    )


_PUTS: dict[Method, Put] = {}

if sys.platform == "linux":
    _pwritev = os.pwritev

    def _put_direct(fd: int, data: bytes | memoryview, offset: int) -> None:
        written = _pwritev(fd, (data,), offset, _RWF_DSYNC)
        if written != len(data):
            raise short_write(written, len(data), offset)

    def _put_buffered(fd: int, data: bytes | memoryview, offset: int) -> None:
        written = os.pwrite(fd, data, offset)
        if written != len(data):
            raise short_write(written, len(data), offset)
        os.fdatasync(fd)

    _PUTS[Method.DIRECT] = _put_direct
    _PUTS[Method.BUFFERED] = _put_buffered

if sys.platform == "darwin":

    def _put_fullfsync(fd: int, data: bytes | memoryview, offset: int) -> None:
        written = os.pwrite(fd, data, offset)
        if written != len(data):
            raise short_write(written, len(data), offset)
        fcntl.fcntl(fd, fcntl.F_FULLFSYNC)

    _PUTS[Method.FULLFSYNC] = _put_fullfsync
