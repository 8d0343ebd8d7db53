"""Bind and locate `owner.sock`, where the process that owns a directory listens.

The path of a UNIX socket is limited to 108 bytes (104 on macOS), and directory paths can be longer.
On Linux the socket is addressed through /proc/self/fd, which is always short. Elsewhere a path that
is too long raises an error.

Only the holder of the directory's lock binds the socket. An existing socket therefore belongs to a
dead process, and is replaced.
"""

import errno
import os
import socket
import stat
import sys
from collections.abc import Generator
from contextlib import contextmanager
lazy from pathlib import Path

SOCKET_FILE = "owner.sock"
_BACKLOG = 128


def bind_owner(
    dir_fd: int, directory: Path, name: str = SOCKET_FILE, mode: int = 0o600
) -> socket.socket:
    """Return the listening socket of a directory this process has locked. Raises OSError."""
    _remove_stale(dir_fd, directory, name)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        listener.setblocking(False)
        listener.bind(_address(dir_fd, directory, name))
        # No client can connect before `listen`, so the wider default permissions never apply.
        os.chmod(name, mode, dir_fd=dir_fd)
        listener.listen(_BACKLOG)
    except BaseException:
        listener.close()
        raise
    return listener


def unbind_owner(dir_fd: int, name: str = SOCKET_FILE) -> None:
    """Remove the socket's name, if it is still there."""
    try:
        os.unlink(name, dir_fd=dir_fd)
    except OSError:
        # The socket or its directory is already gone.
        return


@contextmanager
def owner_address(directory: Path, name: str = SOCKET_FILE) -> Generator[str]:
    """Yield the address to connect to. Raises `OSError` if the directory does not exist."""
    dir_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield _address(dir_fd, directory, name)
    finally:
        os.close(dir_fd)


def _address(dir_fd: int, directory: Path, name: str) -> str:
    if sys.platform == "linux" and os.path.isdir("/proc/self/fd"):
        return f"/proc/self/fd/{dir_fd}/{name}"
    return str(directory / name)


def _remove_stale(dir_fd: int, directory: Path, name: str) -> None:
    try:
        found = os.stat(name, dir_fd=dir_fd, follow_symlinks=False)
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(found.st_mode):
        raise FileExistsError(
            errno.EEXIST, "a file with this name exists and is not a socket", str(directory)
        )
    os.unlink(name, dir_fd=dir_fd)
