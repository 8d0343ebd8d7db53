"""One TCP connection to another replica, which drives a `fusee.wire.session.Session`.

Sending never blocks. If the peer does not read, at most `PEER_QUEUE_BYTES_MAX` bytes are buffered.
Further messages are dropped and counted, and the protocol requests them again. A peer that does not
complete the hello in time is disconnected.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from typing import Any, Protocol, cast
lazy import ssl

from fusee.base.limits import PEER_QUEUE_BYTES_MAX
from fusee.io.host import fork
from fusee.io.net.tls import names_of
lazy from fusee.wire.session import ReceivedMessage, Session, SessionEnd

HELLO_S = 5.0
"""How long a caller may take to identify itself. It may be a command on a busy machine."""
SILENT_S = 2
"""The kernel closes a connection on which nothing was acknowledged for this long."""


LARGE_READ_BYTES = 32 * 1024
"""A read of at least this size is assumed to be part of a large message."""


class ConnectionOwner(Protocol):
    """Receives the events of a connection, on the connection's event loop."""

    def on_socket_connected(self, connection: PeerConnection) -> None:
        """Called when the socket is connected, before the hello."""
        ...

    def on_peer_identified(self, connection: PeerConnection) -> None:
        """Called when both sides have accepted each other's hello."""
        ...

    def on_operator(self, connection: PeerConnection, transport: asyncio.Transport) -> None:
        """Called when the client turns out to be an operator. The owner takes over the socket."""
        ...

    def on_received(self, connection: PeerConnection, message: ReceivedMessage) -> None:
        """Called for each message from the peer."""
        ...

    def on_drained(self, connection: PeerConnection) -> None:
        """Called when the send buffer has drained after `is_full`."""
        ...

    def on_closed(self, connection: PeerConnection) -> None:
        """Called once when the connection has closed. `connection.refusal` may say why."""
        ...

    def on_handler_error(self, error: BaseException) -> None:
        """Called when a message handler has raised. The replica must stop."""
        ...


class PeerConnection(asyncio.Protocol):
    """One connection between two replicas, either outgoing or incoming."""

    session: Session
    """Created once the socket is connected, when the peer's certificate is known."""

    def __init__(
        self,
        owner: ConnectionOwner,
        make_session: Callable[[frozenset[str] | None], Session],
        *,
        hello_s: float = HELLO_S,
    ) -> None:
        self.address = ""
        self.is_full = False
        """Whether the send buffer is full, because the peer is not reading."""
        self.gone: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.pauses_after_large_read = False
        """Whether to pause after each large read, so that other connections are served.

        Otherwise a loop may read one socket many times in a row, and wait for the GIL each time.
        """
        self.tls: ssl.SSLObject | None = None
        self._owner = owner
        self._make_session = make_session
        self._hello_s = hello_s
        self._transport: asyncio.Transport | None = None
        self._deadline: asyncio.TimerHandle | None = None
        self._fd = -1
        self._is_wanted = True
        self._is_reading = True
        self._is_late = False

    @property
    def refusal(self) -> tuple[str, str] | None:
        """Why either side refused the connection: a short reason for counters, and details."""
        ended = self.session.ended
        if ended is not None:
            return str(ended.reason), ended.text
        return ("no hello", f"within {self._hello_s:g} s") if self._is_late else None

    # ------------------------------------------------------------ asyncio

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Start the session. The TLS handshake, if any, is complete."""
        # uvloop's transports are not subclasses of asyncio's.
        self._transport = cast("asyncio.Transport", transport)
        self.address = _text_of(transport.get_extra_info("peername"))
        sock = transport.get_extra_info("socket")
        _tune(sock)
        self._fd = sock.fileno()
        fork.keep_from_children(self._fd)
        self.tls = transport.get_extra_info("ssl_object")
        self.session = self._make_session(_names_of(self.tls))
        loop = asyncio.get_running_loop()
        self._deadline = loop.call_later(self._hello_s, self._hello_is_due)
        self._send_output()
        self._owner.on_socket_connected(self)

    def data_received(self, data: bytes) -> None:
        """Decode the bytes, and pass each complete message to the owner."""
        session = self.session
        was_agreed = session.peer is not None
        messages = session.receive(data)
        try:
            if not was_agreed:
                self._continue_handshake()
            for message in messages:
                self._owner.on_received(self, message)
        except BaseException as error:
            # The loop would only log the error, but a replica that raised must stop.
            self._owner.on_handler_error(error)
            if not isinstance(error, Exception):
                raise
        if session.ended is not None:
            self.close()
        elif self.pauses_after_large_read and len(data) >= LARGE_READ_BYTES:
            self._read(is_wanted=False)
            asyncio.get_running_loop().call_soon(self._resume_reading)

    def _continue_handshake(self) -> None:
        """Send the session's answer, and tell the owner once the peer is known."""
        self._send_output()
        if self.session.visitor is not None:
            self._hand_over_socket()
        elif self.session.peer is not None:
            self._forget_deadline()
            self._owner.on_peer_identified(self)

    def eof_received(self) -> bool | None:
        """End the session, and let the loop close the connection."""
        self.session.finish()
        return None

    def abandon(self) -> None:
        """Clean up after an abandoned connect, for which uvloop does not call `connection_lost`."""
        if self._transport is not None:
            self.connection_lost(None)

    def pause_writing(self) -> None:
        """Record that the send buffer is full."""
        self.is_full = True

    def resume_writing(self) -> None:
        """Tell the owner that the send buffer has drained."""
        self.is_full = False
        self._owner.on_drained(self)

    def connection_lost(self, exc: Exception | None) -> None:
        """Tell the owner, once, that the socket is closed."""
        if self.gone.done():
            return
        self._forget_deadline()
        fork.forget(self._fd)
        self._transport = None
        self.gone.set_result(None)
        self._owner.on_closed(self)

    # ------------------------------------------------------------ called by the owner

    def send(self, frame: bytes) -> bool:
        """Send a frame if the buffer has room for it. Return whether it was sent."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return False
        waiting = transport.get_write_buffer_size()
        if waiting and waiting + len(frame) > PEER_QUEUE_BYTES_MAX:
            return False
        transport.write(frame)
        return True

    def write(self, frame: bytes) -> None:
        """Send a frame without a bound. The caller must check `is_full` first."""
        # The loop logs a warning for each write to a closing socket.
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write(frame)

    def read(self, *, is_wanted: bool) -> None:
        """Resume or pause reading. Messages that were read already are still delivered."""
        self._is_wanted = is_wanted
        self._read(is_wanted=is_wanted)

    def refuse(self, ended: SessionEnd) -> None:
        """Abort the connection because the peer sent something invalid."""
        if self._transport is not None and self.session.ended is None:
            self.session.ended = ended
            self.abort()

    def close(self) -> None:
        """Close the connection after sending the buffered frames."""
        if self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        """Close the connection at once."""
        if self._transport is not None:
            self._transport.abort()

    def _resume_reading(self) -> None:
        self._read(is_wanted=self._is_wanted)

    def _read(self, *, is_wanted: bool) -> None:
        transport = self._transport
        if transport is None or transport.is_closing() or is_wanted is self._is_reading:
            return
        self._is_reading = is_wanted
        if is_wanted:
            transport.resume_reading()
        else:
            transport.pause_reading()

    def _hand_over_socket(self) -> None:
        transport, self._transport = self._transport, None
        self._forget_deadline()
        self.gone.set_result(None)
        if transport is not None:
            self._owner.on_operator(self, transport)

    def _hello_is_due(self) -> None:
        self._deadline = None
        self._is_late = True
        self.session.finish()
        self.abort()

    def _forget_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None

    def _send_output(self) -> None:
        output = self.session.take_output()
        if output and self._transport is not None:
            self._transport.write(output)


def _tune(sock: Any) -> None:
    """Send small messages without delay, and detect a dead peer even on an idle connection."""
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        ("TCP_KEEPIDLE", 1),
        ("TCP_KEEPINTVL", 1),
        ("TCP_KEEPCNT", SILENT_S),
        ("TCP_USER_TIMEOUT", SILENT_S * 1000),
    ):
        if hasattr(socket, option):
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)


def _names_of(tls: ssl.SSLObject | None) -> frozenset[str] | None:
    """Return the DNS names in the peer's certificate, or None without TLS."""
    return None if tls is None else names_of(tls.getpeercert() or {})


def _text_of(address: tuple[Any, ...] | None) -> str:
    return f"{address[0]}:{address[1]}" if address else "nobody"
