"""Noticing os.fork() without asking for a pid on every call.

A counter that only ever grows in a freshly forked child: whoever remembers the count of the
time it was made compares two ints. Holders of descriptors that a child must not keep (a lock
would outlive its owner in it) name a function to be called in the child, or the descriptor.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

generation: int = 0
"""How many forks lie between this process and the one that imported Fusee. Read only."""

_in_child: list[Callable[[], None]] = []
_kept: dict[int, tuple[int, int]] = {}
"""Descriptors that are for this process only, and what each of them is."""


def call_in_child(function: Callable[[], None]) -> None:
    """Have a function called in every forked child, before anything else runs there."""
    _in_child.append(function)


def keep_from_children(fd: int) -> None:
    """Let a socket lead nowhere in forked children.

    One that outlives this process, as workers of a pool do, would hold its port and connections.
    """
    with suppress(OSError):  # It is closed already.
        _kept[fd] = identity(fd)


def forget(fd: int) -> None:
    """A socket is about to be closed."""
    _kept.pop(fd, None)


def identity(file: int | os.PathLike[str]) -> tuple[int, int]:
    """Return device and inode: what a descriptor or a name leads to, in parent and child alike."""
    status = os.stat(file)
    return status.st_dev, status.st_ino


def _leave_sockets() -> None:
    """Their numbers stay taken: what has them here would else close whatever gets them next."""
    for fd, kept in _kept.items():
        with suppress(OSError):
            if identity(fd) == kept:
                os.close(fd)  # First: there may be no descriptor left for another file.
                nowhere = os.open(os.devnull, os.O_RDWR)
                if nowhere != fd:
                    os.dup2(nowhere, fd, inheritable=False)
                    os.close(nowhere)
    _kept.clear()


def _after_fork_in_child() -> None:
    global generation  # noqa: PLW0603  # one process, one generation
    generation += 1
    _leave_sockets()
    for function in _in_child:
        function()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
