"""Flush a part of a file.

Linux has no `fdatasync` for a range, but `msync` of a shared mapping is one, also for data that was
written with `write`. `sync_file_range` would leave the data in the disk's cache, for the log's next
flush to wait for. Python's `mmap` cannot be used: it closes a copy of the descriptor, which
releases the process's locks on the file.
"""

import mmap
import os
import sys
from collections.abc import Callable
from functools import cache

_PROT_NONE = 0
_MS_SYNC = 4
_MAP_FAILED = -1


def flush_range(fd: int, offset: int, size_bytes: int) -> None:
    """Flush a range of a file that is open for reading and writing, where the system can.

    The caller must still flush the file to make it durable. Raises `OSError` if data may have been
    lost. The system reports that only once for each descriptor.
    """
    if (flush := _load()) is not None:
        before = offset % mmap.PAGESIZE
        flush(fd, offset - before, size_bytes + before)


@cache
def _load() -> Callable[[int, int, int], None] | None:
    if sys.platform != "linux" or sys.maxsize < 1 << 32:
        return None
    try:
        import ctypes

        # Only the flush takes long enough to be worth releasing the GIL.
        quick, msync = ctypes.PyDLL(None), ctypes.CDLL(None, use_errno=True).msync
    except ImportError, OSError, AttributeError:
        return None
    word, number = ctypes.c_ssize_t, ctypes.c_int
    quick.mmap.argtypes, quick.mmap.restype = (word, word, number, number, number, word), word
    quick.munmap.argtypes, msync.argtypes = (word, word), (word, word, number)

    def flush(fd: int, offset: int, size_bytes: int) -> None:
        address = quick.mmap(0, size_bytes, _PROT_NONE, mmap.MAP_SHARED, fd, offset)
        if address == _MAP_FAILED:
            return  # Some file systems have no shared mappings.
        try:
            if msync(address, size_bytes, _MS_SYNC):
                code = ctypes.get_errno()
                raise OSError(code, os.strerror(code))
        finally:
            quick.munmap(address, size_bytes)

    return flush
