"""Accept a replica's incoming connections, and bound the TLS handshakes in progress.

A connection is closed if its handshake fails or is too slow, or if it is the oldest of too many.
asyncio's own server has no such bound and allocates 256 KiB per handshake, so it is used only
without TLS.
"""

from __future__ import annotations

import asyncio
import errno
import socket
from functools import partial
from typing import TYPE_CHECKING, Any

from fusee.base.limits import HANDSHAKES_MAX
from fusee.io.host import fork
from fusee.io.net.tls import reason_of

if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable, Iterable

RETRY_S = 0.05
"""The delay before accepting again when the system is out of descriptors."""
_SETUP_ITERATIONS = 5
"""The loop iterations that asyncio needs to finish setting up an accepted connection."""
# A host name may resolve to an address family that this machine does not have.
_UNAVAILABLE = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)


class Listener:
    """The listening sockets of one replica."""

    def __init__(
        self,
        make: Callable[[], asyncio.Protocol],
        on_refused: Callable[[str, str, str], None],
        tls: ssl.SSLContext | None,
        handshake_s: float,
    ) -> None:
        """`make` returns the protocol for each new connection.

        `on_refused` receives the address, a short reason and the details of each failed handshake.
        """
        self._make = make
        self._on_refused = on_refused
        self._tls = tls
        self._handshake_s = handshake_s
        self._server: asyncio.Server | None = None
        self._listeners: list[socket.socket] = []
        self._accept_tasks: list[asyncio.Task[None]] = []
        self._handshakes: dict[asyncio.Task[None], str] = {}  # The oldest first.

    async def open(self, host: str, port: int) -> int:
        """Start listening and return the port. Raises OSError if the address cannot be bound."""
        loop = asyncio.get_running_loop()
        if self._tls is None:
            self._server = await loop.create_server(self._make, host, port)
            listening = list(self._server.sockets)
        else:
            kind, flags = socket.SOCK_STREAM, socket.AI_PASSIVE
            found = await loop.getaddrinfo(host, port, type=kind, flags=flags)
            listening = self._listeners = _bind((one[0], one[4]) for one in found)
            self._accept_tasks = [loop.create_task(self._accept(one)) for one in self._listeners]
        for listener in listening:
            fork.keep_from_children(listener.fileno())
        bound: int = listening[0].getsockname()[1]
        return bound

    async def close(self) -> None:
        """Stop listening, and abort the handshakes in progress. Idempotent."""
        if self._server is not None:
            # asyncio leaks a connection that it accepts in the iteration before the server closes.
            for listener in self._server.sockets or ():
                asyncio.get_running_loop().remove_reader(listener.fileno())
            try:
                await asyncio.sleep(0)
            finally:
                self._server.close()
            for _ in range(_SETUP_ITERATIONS):
                await asyncio.sleep(0)
        tasks = [*self._accept_tasks, *self._handshakes]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        while self._listeners:
            self._listeners.pop().close()

    async def _accept(self, listener: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                # `sock_accept` would drop the socket if it were cancelled just after accepting.
                client, address = listener.accept()
            except BlockingIOError:
                await _readable(listener)
                continue
            except OSError:  # The client has left already, or the process is out of descriptors.
                await asyncio.sleep(RETRY_S)
                continue
            client.setblocking(False)
            if len(self._handshakes) >= HANDSHAKES_MAX:
                # Drop the oldest. A member's handshake is quick, and others must not block it.
                oldest = next(iter(self._handshakes))
                self._on_refused(self._handshakes.pop(oldest), "too many in a TLS handshake", "")
                oldest.cancel()
            client_address = f"{address[0]}:{address[1]}"
            task = loop.create_task(self._handshake(client, client_address))
            self._handshakes[task] = client_address
            task.add_done_callback(partial(self._on_handshake_done, client))

    def _on_handshake_done(self, client: socket.socket, task: asyncio.Task[None]) -> None:
        self._handshakes.pop(task, None)
        if task.cancelled():
            client.close()  # The task may have been cancelled before a transport took the socket.

    async def _handshake(self, client: socket.socket, client_address: str) -> None:
        try:
            async with asyncio.timeout(self._handshake_s):
                is_port_probe = not await _first_byte(client)
            if is_port_probe:  # Some load balancers only check that the port is open.
                client.close()
                return
            await asyncio.get_running_loop().connect_accepted_socket(
                self._make,
                client,
                ssl=self._tls,
                ssl_handshake_timeout=self._handshake_s,
            )
        except TimeoutError:
            client.close()
            self._on_refused(client_address, "no TLS", "the client sent nothing")
        except OSError as error:  # A TLS error, a timeout or a disconnect.
            self._on_refused(client_address, reason_of(error), str(error) or "cut off")


async def _first_byte(client: socket.socket) -> bytes:
    """Peek at the first byte. Return b"" if the client disconnects before sending one."""
    await _readable(client)
    try:
        return client.recv(1, socket.MSG_PEEK)
    except OSError:
        return b""


async def _readable(sock: socket.socket) -> None:
    loop, is_there = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(sock.fileno(), is_there.set)
    try:
        await is_there.wait()
    finally:
        loop.remove_reader(sock.fileno())


def _bind(places: Iterable[tuple[int, tuple[Any, ...]]]) -> list[socket.socket]:
    """Listen on each of the addresses that this machine has. Raises OSError."""
    listeners: list[socket.socket] = []
    missing = OSError(errno.EADDRNOTAVAIL, "the name has no address")
    for family, address in dict.fromkeys(places):
        try:
            listener = socket.create_server(address, family=family)
            listener.setblocking(False)
            listeners.append(listener)
        except OSError as error:
            if error.errno in _UNAVAILABLE:
                missing = error
                continue
            for other in listeners:
                other.close()
            raise
    if not listeners:
        raise missing
    return listeners
