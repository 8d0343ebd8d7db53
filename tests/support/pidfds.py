"""Descriptors that become readable when a process has ended."""

import ctypes
import os

_PIDFD_OPEN = 434
"""The number of the system call, which is the same on x86-64 and Arm."""


def open_pidfd(pid: int) -> int:
    """Do what `os.pidfd_open` does. A Python built for an old C library lacks that function."""
    fd = ctypes.CDLL(None, use_errno=True).syscall(_PIDFD_OPEN, pid, 0)
    if fd < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return fd
