"""The server of the admin socket, which runs on the application's event loop.

No client can disturb the engine. At most 16 connections are open, and the kernel queues the rest.
Each has one request in flight, and reads and writes have deadlines. Invalid bytes are refused with
a reason, counted and logged once, and their connection is closed.

Shutdown has two steps, because the socket must be gone before the directory's lock is released.
`shut` removes the socket at once, and `close` then waits a bounded time for open connections.
"""

import asyncio
import os
import socket
from collections.abc import Callable
from contextlib import suppress
lazy from pathlib import Path

from fusee.admin.socket.address import SOCKET_FILE, bind_owner, unbind_owner
from fusee.base.limits import ADMIN_CONNECTIONS_MAX
from fusee.base.logging import logger
from fusee.io.host import fork
from fusee.io.net.acceptor import Acceptor
from fusee.io.net.refusal_counter import RefusalCounter
lazy from fusee.admin.handler import AdminTarget
lazy from fusee.admin.socket.connection import AdminConnection

LOGGER = logger("fusee.admin")
IDLE_S = 30.0
"""How long a client may take to send a request, or to read one part of an answer."""
CLOSE_S = 0.5
"""How long `close` waits for answers in progress."""

_servers: set[AdminServer] = set()


class AdminServer:
    """Serves one engine on `owner.sock` in its directory. Use it only on the engine's loop."""

    def __init__(
        self, directory: Path, make_target: Callable[[], AdminTarget], *, idle_s: float = IDLE_S
    ) -> None:
        self.refused = RefusalCounter()
        """Frames refused so far, by reason."""
        self._directory = directory
        self._make_target = make_target
        self._idle_s = idle_s
        self._loop = asyncio.get_running_loop()
        self._calls: dict[asyncio.Task[None], socket.socket] = {}
        self._answering: set[asyncio.Task[None]] = set()
        self._closing = False
        self._dir_fd = -1
        self._listener: socket.socket | None = None
        self._acceptor: Acceptor | None = None

    def open(self) -> None:
        """Start listening. Raises `OSError`, and then holds no resources."""
        dir_fd = os.open(self._directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            self._listener = bind_owner(dir_fd, self._directory)
        except BaseException:
            os.close(dir_fd)
            raise
        self._dir_fd = dir_fd
        _servers.add(self)
        self._acceptor = Acceptor(self._listener, SOCKET_FILE, self._on_accept)

    def shut(self) -> None:
        """Remove the socket and stop accepting connections. Idempotent; does not block."""
        self._closing = True
        _servers.discard(self)
        if self._dir_fd >= 0:
            unbind_owner(self._dir_fd)
            os.close(self._dir_fd)
            self._dir_fd = -1
        if self._acceptor is not None:
            self._acceptor.pause()
            self._acceptor = None
        if self._listener is not None:
            self._listener.close()
            self._listener = None

    async def close(self) -> None:
        """Close all connections, after a short wait for answers in progress. Idempotent."""
        self.shut()
        try:
            for task in self._calls.keys() - self._answering:
                task.cancel()
            if self._answering:
                await asyncio.wait(set(self._answering), timeout=CLOSE_S)
        finally:
            for task in self._calls:
                task.cancel()
        if self._calls:
            await asyncio.wait(set(self._calls))

    def drop_in_child(self) -> None:
        """Close a forked child's copies of the descriptors, which would outlive the owner."""
        for held in (self._listener, *self._calls.values()):
            if held is not None:
                # uvloop postpones `close()` for as long as the socket has a reader.
                os.close(held.detach())
        # Bypass the loop, because it shares its selector with the parent.
        self._listener = self._acceptor = None
        self._calls.clear()
        os.close(self._dir_fd)
        self._dir_fd = -1

    # ------------------------------------------------------------ connections

    def _on_accept(self, connection: socket.socket, address: object) -> None:
        task = self._loop.create_task(self._serve(connection), name="fusee-admin")
        self._calls[task] = connection
        task.add_done_callback(self._served)
        if self._acceptor is not None and len(self._calls) >= ADMIN_CONNECTIONS_MAX:
            self._acceptor.pause()  # The kernel queues the rest.

    def _served(self, task: asyncio.Task[None]) -> None:
        # Clean up here, because the task may be cancelled before it starts.
        connection = self._calls.pop(task, None)
        if connection is not None:
            connection.close()
        self._answering.discard(task)
        failure = None if task.cancelled() else task.exception()
        if failure is not None:
            LOGGER.error("%s: a connection failed", SOCKET_FILE, exc_info=failure)
        if self._acceptor is not None:
            self._acceptor.resume()

    async def _serve(self, connection: socket.socket) -> None:
        """Answer one connection's requests, one after the other."""
        task = asyncio.current_task()
        assert task is not None
        client = AdminConnection(connection, self._make_target(), self.refused, self._idle_s)
        with suppress(OSError):  # The client has disconnected or timed out.
            while not self._closing and (request := await client.receive()) is not None:
                self._answering.add(task)
                await client.answer(request)
                self._answering.discard(task)


def _close_in_child() -> None:
    for server in _servers:
        server.drop_in_child()
    _servers.clear()


fork.call_in_child(_close_in_child)
