"""Keep the Unix socket of a hosted worker open for a lease period after the host has ended.

An older server takes a closed Unix socket as proof that its worker begins no more steps. A host's
program may still begin one (SV-3). A small process therefore holds a copy of the socket. The server
then sees silence instead of a close, and waits for the lease.
"""

from __future__ import annotations

import math
import os
import socket
import subprocess
from contextlib import suppress
from typing import TYPE_CHECKING, cast

from fusee.worker.transport import ConnectFailed

if TYPE_CHECKING:
    import asyncio

    from fusee.worker.transport import Connection

# The holder runs in the background, so that nobody has to wait for its exit.
_HOLDER = 'exec 3<&0; { read -r line <&3 || exec sleep "$0"; } &'


class SocketHolder:
    """The process that has the copy. It waits for a line on a pipe, or for the pipe's end."""

    def __init__(self, pipe_fd: int) -> None:
        self._pipe = os.fdopen(pipe_fd, "wb", buffering=0)

    def release(self) -> None:
        """Close the copy now, because the worker has released its shards."""
        with suppress(OSError):
            self._pipe.write(b"\n")

    def linger(self) -> None:
        """Close the copy after a lease period, unless it is released."""
        self._pipe.close()


def hold_socket(connection: Connection, lease_s: float) -> SocketHolder | None:
    """Start a holder, unless the connection uses TCP. Raises `ConnectFailed`."""
    held = cast("asyncio.Transport", connection).get_extra_info("socket")
    if held.family != socket.AF_UNIX:
        return None
    reader, writer = os.pipe()
    command = ["/bin/sh", "-c", _HOLDER, str(math.ceil(lease_s * 1.1))]
    try:
        subprocess.run(
            command,
            stdin=reader,
            stdout=held.fileno(),
            stderr=subprocess.DEVNULL,
            env={"PATH": os.pathsep.join((os.defpath, *os.get_exec_path()))},
            start_new_session=True,  # A signal to the program's process group must not reach it.
            check=True,
        )
    except (OSError, subprocess.CalledProcessError) as error:
        os.close(writer)
        text = f"with this older server, a host needs a shell ({error}); upgrade the server"
        raise ConnectFailed(text) from None
    finally:
        os.close(reader)
    return SocketHolder(writer)
