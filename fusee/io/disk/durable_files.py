"""Create files atomically: flush the content, rename the file, then flush the directory.

Without the first flush, a crash could leave a name with no content. Without the last, it could lose
the name of a file whose content was flushed.
"""

import os
from collections.abc import Iterable
lazy from pathlib import Path

from fusee.io.disk.write_methods import short_write, sync_file

UNFINISHED = ".new"
"""The suffix of a file that is still being created. A leftover file of this kind may be removed."""


def create_file(dir_fd: int, name: str, chunks: Iterable[bytes | memoryview]) -> None:
    """Create a file atomically and durably, replacing any file of the same name."""
    fill_file(dir_fd, begin_file(dir_fd, name), name, chunks)
    rename_file(dir_fd, name + UNFINISHED, name)


def begin_file(dir_fd: int, name: str) -> int:
    """Open a new file under its temporary name. A failure leaves the directory unchanged."""
    flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
    return os.open(name + UNFINISHED, flags, 0o600, dir_fd=dir_fd)


def abandon_file(dir_fd: int, fd: int, name: str) -> None:
    """Undo `begin_file`."""
    os.close(fd)
    os.unlink(name + UNFINISHED, dir_fd=dir_fd)


def fill_file(dir_fd: int, fd: int, name: str, chunks: Iterable[bytes | memoryview]) -> None:
    """Write, flush and close a file from `begin_file`. On failure, the file is removed.

    An empty chunk asks for a flush of the chunks before it.
    """
    try:
        for chunk in chunks:
            if chunk:
                _write_all(fd, chunk)
            else:
                sync_file(fd)
                drop_cache(fd)
        sync_file(fd)
        drop_cache(fd)
    except BaseException:
        # Free the space: the disk may be full.
        os.unlink(name + UNFINISHED, dir_fd=dir_fd)
        raise
    finally:
        os.close(fd)


def rename_file(dir_fd: int, old: str, new: str) -> None:
    """Rename durably, replacing `new`."""
    os.rename(old, new, src_dir_fd=dir_fd, dst_dir_fd=dir_fd)
    sync_file(dir_fd)


def drop_cache(fd: int, offset: int = 0, size_bytes: int = 0) -> None:
    """Drop a file's clean pages from the page cache. A size of 0 means up to the end.

    A cached page slows down later O_DIRECT writes, which must find and drop it. After a failed
    flush, it may also hold data that the disk does not.
    """
    if hasattr(os, "posix_fadvise"):
        os.posix_fadvise(fd, offset, size_bytes, os.POSIX_FADV_DONTNEED)


def _write_all(fd: int, chunk: bytes | memoryview) -> None:
    # A buffered write is short only above 2 GiB or on a full disk, which the next call reports. A
    # write of zero bytes would loop forever, so it is an error.
    view = memoryview(chunk)
    while view:
        written = os.write(fd, view)
        if written == 0:
            raise short_write(0, len(view), os.lseek(fd, 0, os.SEEK_CUR))
        view = view[written:]


def names_in(directory: Path) -> list[str]:
    """Return the sorted names in a directory, or none if it cannot be listed.

    `Path.glob` imports modules at its first call, which fails in a process that has changed its
    user and may no longer read the standard library.
    """
    try:
        return sorted(os.listdir(directory))
    except OSError:
        return []
