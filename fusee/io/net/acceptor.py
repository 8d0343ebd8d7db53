"""Accept the connections of a listening socket, also after the descriptors have run out.

asyncio's own server then logs a traceback for each place of its backlog, and sets a timer for each,
so the flood grows every second. uvloop's drops the clients without a word. All of Fusee's listeners
therefore accept here: they report it once a minute, and leave the clients in the kernel's queue.
"""

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any
lazy import ssl

from fusee.base.diagnostics.entry import Finding
from fusee.base.logging import emit, logger

LOGGER = logger("fusee")
RETRY_S = 0.1
"""How long a listener pauses after an error. Its socket stays readable, so it would spin."""
REPORT_S = 60.0
"""How often a listener reports its errors at most."""
ACCEPTS_MAX = 100
"""How many connections a listener accepts in one pass of the loop."""


class Acceptor:
    """Passes each new connection to a callback, on the running loop, until it is paused."""

    def __init__(
        self, listener: socket.socket, name: str, on_accept: Callable[[socket.socket, Any], None]
    ) -> None:
        """`name` is for the log. `on_accept` gets a non-blocking socket and the peer's address."""
        self._listener, self._name, self._on_accept = listener, name, on_accept
        self._loop = asyncio.get_running_loop()
        self._is_reading = False
        self._quiet_until_s = 0.0
        self._retry: asyncio.TimerHandle | None = None
        listener.setblocking(False)
        self.resume()

    def resume(self) -> None:
        """Accept connections again. Idempotent."""
        self._cancel_retry()
        if not self._is_reading:
            self._is_reading = True
            self._loop.add_reader(self._listener.fileno(), self._accept)

    def pause(self) -> None:
        """Leave connections in the kernel's queue. Idempotent; call it before the socket closes."""
        self._cancel_retry()
        if self._is_reading:
            self._is_reading = False
            self._loop.remove_reader(self._listener.fileno())

    def _cancel_retry(self) -> None:
        if self._retry is not None:
            self._retry.cancel()
            self._retry = None

    def _report(self, error: OSError) -> None:
        if self._loop.time() < self._quiet_until_s:
            return
        self._quiet_until_s = self._loop.time() + REPORT_S
        text, args = "%s cannot accept connections: %s", (self._name, error.strerror)
        try:
            LOGGER.diagnose("connections-not-accepted", text, *args, subject=args)
        except OSError:  # The first diagnostic imports the catalogue, which takes a descriptor.
            emit(Finding("connections-not-accepted", text, args=args, logger="fusee"))

    def _accept(self) -> None:
        for _ in range(ACCEPTS_MAX):
            if not self._is_reading:
                return
            try:
                connection, address = self._listener.accept()
            except BlockingIOError, InterruptedError, ConnectionAbortedError:
                return
            except OSError as error:
                self.pause()
                self._retry = self._loop.call_later(RETRY_S, self.resume)
                self._report(error)
                return
            connection.setblocking(False)
            if connection.family != socket.AF_UNIX:
                # asyncio sets this only if the listener was created with an explicit protocol.
                with suppress(OSError):  # The client has left already.
                    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._on_accept(connection, address)


class ProtocolServer:
    """Gives each connection a protocol, as `asyncio.Server` does. It owns the listening socket."""

    def __init__(
        self,
        listener: socket.socket,
        name: str,
        make: Callable[[], asyncio.BaseProtocol],
        tls: ssl.SSLContext | None = None,
        *,
        admits: Callable[[socket.socket, Any], bool] | None = None,
    ) -> None:
        """With `tls`, the listener's own `accept` must bound the number of connections.

        `admits` gets each connection and its address, before anything is read from it.
        """
        self.sockets = (listener,)
        self._make, self._tls, self._admits = make, tls, admits
        self._setups: set[asyncio.Task[None]] = set()
        self._acceptor = Acceptor(listener, name, self._on_accept)

    def close(self) -> None:
        """Stop listening. The connections stay open. Idempotent."""
        self._acceptor.pause()
        self.sockets[0].close()

    async def wait_closed(self) -> None:
        """Wait until each accepted connection has its protocol, and abort the TLS handshakes."""
        if self._tls is not None:
            await asyncio.sleep(0)  # A task that has not begun would not close its socket.
            for task in self._setups:
                task.cancel()
        if self._setups:
            await asyncio.wait(self._setups)

    def _on_accept(self, connection: socket.socket, address: object) -> None:
        if self._admits is not None and not self._admits(connection, address):
            connection.close()
            return
        task = asyncio.get_running_loop().create_task(self._set_up(connection))
        self._setups.add(task)
        task.add_done_callback(self._setups.discard)

    async def _set_up(self, connection: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        with suppress(OSError):  # The client has left, or its handshake has failed.
            await loop.connect_accepted_socket(self._make, connection, ssl=self._tls)
