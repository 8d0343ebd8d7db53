"""Who has a directory open, asked from outside.

Trying the lock would tell, and for that moment keep a process out that wants to open the
directory. So the kernel's list of locks is read instead; where there is none, the lock file
says who took the lock last, and the process table whether that process still lives.
"""

from __future__ import annotations

import os
import socket
import sys
from contextlib import suppress
from pathlib import Path

from fusee.io.disk.directory import LOCK_FILE, LockHolder, read_holder

_PROC_LOCKS = Path("/proc/locks")


def find_holder(directory: Path) -> LockHolder | None:
    """Return the process that has a directory open, or None. Raises OSError.

    Trying to take the lock would briefly keep out an engine that is starting. So this reads the
    kernel's list of locks. Without that list, it checks whether the process named in the lock file
    is alive.
    """
    named = None
    locked: list[os.stat_result] = []
    with suppress(FileNotFoundError):
        locked.append(os.stat(directory))
        fd = os.open(directory / LOCK_FILE, os.O_RDONLY)
        try:
            locked.append(os.fstat(fd))
            named = read_holder(fd)
        finally:
            os.close(fd)
    if sys.platform == "linux" and os.access(_PROC_LOCKS, os.R_OK):
        locks = _PROC_LOCKS.read_text()
        for status in locked:
            device = (os.major(status.st_dev), os.minor(status.st_dev))
            holder = holder_among(locks, device, status.st_ino, named)
            if holder is not None:
                return holder
        return None
    return named if named is not None and _lives(named) else None


def holder_among(
    locks: str, device: tuple[int, int], inode: int, named: LockHolder | None
) -> LockHolder | None:
    """Return the holder of the lock on a file or directory, given the text of /proc/locks.

    For some file systems (btrfs, overlayfs), /proc/locks shows another device number than stat
    does. A lock then matches if its pid is the one in the lock file.
    """
    for line in locks.splitlines():
        fields = line.split()
        # "1: FLOCK  ADVISORY  WRITE 712 fe:00:131074 0 EOF". A waiter has "->" after the "1:".
        if len(fields) < 6 or fields[1] != "FLOCK":
            continue
        major, minor, number = fields[5].split(":")
        if int(number) != inode:
            continue
        pid = int(fields[4])
        if (int(major, 16), int(minor, 16)) == device or (named is not None and named.pid == pid):
            return named if named is not None else LockHolder(pid, "this host", "")
    return None


def _lives(named: LockHolder) -> bool:
    if named.host != socket.gethostname():
        return True  # A process on another host cannot be checked, so assume that it is writing.
    try:
        os.kill(named.pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True
