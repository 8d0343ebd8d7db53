"""Accept a replica's incoming connections, and bound the TLS handshakes in progress.

A connection is closed if its handshake fails or is too slow, or if it is the oldest of too many.
Without that bound, clients could make asyncio allocate 256 KiB for each of many handshakes.
"""

import asyncio
import errno
import re
import socket
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any
lazy import ssl

from fusee.base.addresses import join_address
from fusee.base.limits import HANDSHAKES_MAX
from fusee.io.host import fork
from fusee.io.net.acceptor import Acceptor, ProtocolServer
from fusee.io.net.local_users import user_refusal
from fusee.io.net.tls import reason_of

# A host name may resolve to an address family that this machine does not have.
_UNAVAILABLE = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)
HANG_UPS_MAX = 3
"""How many handshakes in a row a host may abandon before that counts as a fault."""
_BURST_S = 1.0
"""Hang-ups within this time count as one. A process that was paused finds many at once."""
_HOSTS_MAX = 1024
_CLIENT_HELLO = re.compile(rb"\x16\x03...\x01", re.DOTALL)
"""The header of a TLS handshake record, and the type of its first message."""
_PEEK_BYTES = 6


class Listener:
    """The listening sockets of one replica."""

    def __init__(
        self,
        make: Callable[[], asyncio.Protocol],
        on_refused: Callable[[str, str, str], None],
        tls: ssl.SSLContext | None,
        handshake_s: float,
        *,
        checks_users: bool = False,
    ) -> None:
        """`make` returns the protocol for each new connection.

        `on_refused` receives the address, a short reason and the details of each failed handshake.
        With `checks_users` and without TLS, only this user and root may connect (N-18).
        """
        self._admits = self._admits_user if checks_users else None
        self._make = make
        self._on_refused = on_refused
        self._tls = tls
        self._handshake_s = handshake_s
        self._servers: list[ProtocolServer] = []
        """Those that listen without TLS."""
        self._acceptors: dict[socket.socket, Acceptor] = {}
        self._handshakes: dict[asyncio.Task[None], str] = {}  # The oldest first.
        self._hang_ups: dict[str, tuple[int, float]] = {}
        """By host, the number of hang-ups since a complete handshake, and the last one's time."""

    async def open(self, host: str, port: int) -> int:
        """Start listening and return the port. Raises OSError if the address cannot be bound."""
        if simulate := getattr(asyncio.get_running_loop(), "simulated_server", None):
            self._servers.append(simulate(self._make, host, port))
            return port
        listeners = _bind(await _places_of(host, port))
        bound: int = listeners[0].getsockname()[1]
        name = f"the listener at {join_address(host, bound)}"
        for listener in listeners:
            fork.keep_from_children(listener.fileno())
            if self._tls is None:
                self._servers.append(
                    ProtocolServer(listener, name, self._make, admits=self._admits)
                )
            else:
                self._acceptors[listener] = Acceptor(listener, name, self._begin_handshake)
        return bound

    async def close(self) -> None:
        """Stop listening, and abort the handshakes in progress. Idempotent."""
        for server in self._servers:
            server.close()
        while self._acceptors:
            listener, acceptor = self._acceptors.popitem()
            acceptor.pause()
            listener.close()
        tasks = list(self._handshakes)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for server in self._servers:
            await server.wait_closed()

    def _admits_user(self, client: socket.socket, address: tuple[Any, ...]) -> bool:
        refusal = user_refusal(client, "cluster.plain")
        if refusal:
            self._on_refused(f"{address[0]}:{address[1]}", "another user", refusal)
        return refusal is None

    def _begin_handshake(self, client: socket.socket, address: tuple[Any, ...]) -> None:
        if len(self._handshakes) >= HANDSHAKES_MAX:
            # Drop the oldest. A member's handshake is quick, and others must not block it.
            oldest = next(iter(self._handshakes))
            self._on_refused(self._handshakes.pop(oldest), "too many in a TLS handshake", "")
            oldest.cancel()
        client_address = f"{address[0]}:{address[1]}"
        task = asyncio.get_running_loop().create_task(self._handshake(client, client_address))
        self._handshakes[task] = client_address
        task.add_done_callback(partial(self._on_handshake_done, client))

    def _on_handshake_done(self, client: socket.socket, task: asyncio.Task[None]) -> None:
        self._handshakes.pop(task, None)
        if task.cancelled():
            client.close()  # The task may have been cancelled before a transport took the socket.

    async def _handshake(self, client: socket.socket, client_address: str) -> None:
        host, start = client_address.rpartition(":")[0], b""
        try:
            async with asyncio.timeout(self._handshake_s):
                start = await _first_bytes(client)
            if not start:  # Some load balancers only check that the port is open.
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
            has_hung_up = isinstance(error, ConnectionResetError | BrokenPipeError)
            if not (has_hung_up and _CLIENT_HELLO.match(start)):
                self._on_refused(client_address, reason_of(error), str(error) or "cut off")
            elif self._count_hang_up(host) > HANG_UPS_MAX:
                text = (
                    "the client keeps hanging up during the handshake. It may reject the"
                    " certificate of this process, or time out; check its log"
                )
                self._on_refused(client_address, "no TLS", text)
        else:
            self._hang_ups.pop(host, None)

    def _count_hang_up(self, host: str) -> int:
        """Return how many handshakes in a row a host has abandoned, including this one.

        A healthy client hangs up when it cancels a poll or exits. One that rejects our certificate
        looks the same, because asyncio sends no TLS alert, but it never completes a handshake.
        """
        now_s = asyncio.get_running_loop().time()
        count, last_s = self._hang_ups.pop(host, (0, 0.0))
        if not count or now_s - last_s >= _BURST_S:
            count, last_s = count + 1, now_s
        self._hang_ups[host] = count, last_s
        if len(self._hang_ups) > _HOSTS_MAX:
            del self._hang_ups[next(iter(self._hang_ups))]
        return count


async def _first_bytes(client: socket.socket) -> bytes:
    """Peek at the first bytes. Return b"" if the client disconnects before sending any."""
    await _readable(client)
    try:
        return client.recv(_PEEK_BYTES, socket.MSG_PEEK)
    except OSError:
        return b""


async def _readable(sock: socket.socket) -> None:
    loop, is_there = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(sock.fileno(), is_there.set)
    try:
        await is_there.wait()
    finally:
        loop.remove_reader(sock.fileno())


async def _places_of(host: str, port: int) -> list[tuple[int, tuple[Any, ...]]]:
    """Return the families and the addresses of a host. Only a name needs a thread."""
    kind, flags = socket.SOCK_STREAM, socket.AI_PASSIVE
    try:
        found = socket.getaddrinfo(host or None, port, 0, kind, 0, flags | socket.AI_NUMERICHOST)
    except socket.gaierror:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=kind, flags=flags)
    return [(one[0], one[4]) for one in found]


def _bind(places: Iterable[tuple[int, tuple[Any, ...]]]) -> list[socket.socket]:
    """Listen on each of the addresses that this machine has. Raises OSError."""
    listeners: list[socket.socket] = []
    missing = OSError(errno.EADDRNOTAVAIL, "the name has no address")
    for family, address in dict.fromkeys(places):
        try:
            listeners.append(socket.create_server(address, family=family))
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
