"""Detect os.fork() cheaply, and keep descriptors out of forked children.

`generation` increases in each forked child, so an object detects a fork by comparing two ints
instead of calling getpid. Code that holds a descriptor that a child must not keep, such as a lock,
registers either the descriptor or a function to call in the child.
"""

import os
from collections.abc import Callable
from contextlib import suppress

generation: int = 0
"""How many forks lie between this process and the one that imported Fusee. Read only."""

_in_child: list[Callable[[], None]] = []
_kept: dict[int, tuple[int, int]] = {}
"""The descriptors to close in children, each with the identity of its file."""


def call_in_child(function: Callable[[], None]) -> None:
    """Register a function to call in every forked child, before other code runs there."""
    _in_child.append(function)


def keep_from_children(fd: int) -> None:
    """Close a socket in every forked child.

    A child that outlives this process, such as a pool worker, would otherwise keep the port and the
    connections open.
    """
    with suppress(OSError):  # It is closed already.
        _kept[fd] = identity(fd)


def forget(fd: int) -> None:
    """Unregister a socket that is about to be closed."""
    _kept.pop(fd, None)


def identity(file: int | os.PathLike[str]) -> tuple[int, int]:
    """Return the device and inode of a descriptor or path. A fork does not change them."""
    status = os.stat(file)
    return status.st_dev, status.st_ino


def _close_sockets() -> None:
    """Point the sockets' descriptors at /dev/null.

    The numbers must stay in use, or the inherited socket objects would later close unrelated files.
    """
    for fd, kept in _kept.items():
        with suppress(OSError):
            if identity(fd) == kept:
                os.close(fd)  # Close first, in case no other descriptor is free.
                null_fd = os.open(os.devnull, os.O_RDWR)
                if null_fd != fd:
                    os.dup2(null_fd, fd, inheritable=False)
                    os.close(null_fd)
    _kept.clear()


def _after_fork_in_child() -> None:
    global generation  # noqa: PLW0603  # one process, one generation
    generation += 1
    _close_sockets()
    for function in _in_child:
        function()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
