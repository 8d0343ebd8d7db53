"""Where others come in: the listener of a replica, and who has not finished a TLS handshake yet.

    accepted ──handshake──> its connection is made
                 └──> failed, cut off, too slow, or the oldest of too many: hung up on

asyncio's own listener has no bound on handshakes, and a quarter of a megabyte for each of them. So
it serves only where there is no TLS.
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

AGAIN_S = 0.05
"""How soon the next one is let in where the system has no descriptor for it."""
_TURNS_TO_COME_IN = 5
"""Whom a loop has accepted it lets in some turns later, though nobody listens any more."""
# A name may lead to addresses of a family that this machine does not have.
_NOT_HERE = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)


class Listener:
    """The listening side of one replica."""

    def __init__(
        self,
        make: Callable[[], asyncio.Protocol],
        on_refused: Callable[[str, str, str], None],
        tls: ssl.SSLContext | None,
        handshake_s: float,
    ) -> None:
        """`make` returns a protocol for each who comes.

        `on_refused` is told who did not get as far as that: the address, a word, and more of it.
        """
        self._make = make
        self._on_refused = on_refused
        self._tls = tls
        self._handshake_s = handshake_s
        self._server: asyncio.Server | None = None
        self._listeners: list[socket.socket] = []
        self._accepting: list[asyncio.Task[None]] = []
        self._coming: dict[asyncio.Task[None], str] = {}  # In the order in which they came.

    async def open(self, host: str, port: int) -> int:
        """Begin to listen; return the port. Raises OSError where the address cannot be had."""
        loop = asyncio.get_running_loop()
        if self._tls is None:
            self._server = await loop.create_server(self._make, host, port)
            listening = list(self._server.sockets)
        else:
            kind, flags = socket.SOCK_STREAM, socket.AI_PASSIVE
            found = await loop.getaddrinfo(host, port, type=kind, flags=flags)
            listening = self._listeners = _bind((one[0], one[4]) for one in found)
            self._accepting = [loop.create_task(self._accept(one)) for one in self._listeners]
        for listener in listening:
            fork.keep_from_children(listener.fileno())
        bound: int = listening[0].getsockname()[1]
        return bound

    async def close(self) -> None:
        """Listen no more, and hang up on who is not in yet. Idempotent."""
        if self._server is not None:
            # asyncio leaves open, and unheard, whom it has accepted in the turn before a close.
            for listener in self._server.sockets or ():
                asyncio.get_running_loop().remove_reader(listener.fileno())
            try:
                await asyncio.sleep(0)
            finally:
                self._server.close()
            for _ in range(_TURNS_TO_COME_IN):
                await asyncio.sleep(0)
        tasks = [*self._accepting, *self._coming]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        while self._listeners:
            self._listeners.pop().close()

    async def _accept(self, listener: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                # Not `sock_accept`: cancelled just after it has accepted, it drops the socket.
                came, address = listener.accept()
            except BlockingIOError:
                await _readable(listener)
                continue
            except OSError:  # It has left already, or there are too many descriptors.
                await asyncio.sleep(AGAIN_S)
                continue
            came.setblocking(False)
            if len(self._coming) >= HANDSHAKES_MAX:
                # The oldest goes: a member is done at once, and must not be kept out by others.
                oldest = next(iter(self._coming))
                self._on_refused(self._coming.pop(oldest), "too many in a TLS handshake", "")
                oldest.cancel()
            who = f"{address[0]}:{address[1]}"
            task = loop.create_task(self._let_in(came, who))
            self._coming[task] = who
            task.add_done_callback(partial(self._has_ended, came))

    def _has_ended(self, came: socket.socket, task: asyncio.Task[None]) -> None:
        self._coming.pop(task, None)
        if task.cancelled():
            came.close()  # Perhaps before anybody else had it.

    async def _let_in(self, came: socket.socket, who: str) -> None:
        try:
            async with asyncio.timeout(self._handshake_s):
                is_knock = not await _first_byte(came)
            if is_knock:  # Some balancers only look whether the port is open.
                came.close()
                return
            await asyncio.get_running_loop().connect_accepted_socket(
                self._make,
                came,
                ssl=self._tls,
                ssl_handshake_timeout=self._handshake_s,
            )
        except TimeoutError:
            came.close()
            self._on_refused(who, "no TLS", "it says nothing")
        except OSError as error:  # Of TLS, or it was too slow, or it has left.
            self._on_refused(who, reason_of(error), str(error) or "cut off")


async def _first_byte(came: socket.socket) -> bytes:
    """Return the first byte and leave it to be read; none where the caller leaves before it."""
    await _readable(came)
    try:
        return came.recv(1, socket.MSG_PEEK)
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
    """Listen at all addresses that a name has here. Raises OSError."""
    listeners: list[socket.socket] = []
    missing = OSError(errno.EADDRNOTAVAIL, "the name has no address")
    for family, address in dict.fromkeys(places):
        try:
            listener = socket.create_server(address, family=family)
            listener.setblocking(False)
            listeners.append(listener)
        except OSError as error:
            if error.errno in _NOT_HERE:
                missing = error
                continue
            for other in listeners:
                other.close()
            raise
    if not listeners:
        raise missing
    return listeners
