"""One TCP connection to another replica: a socket around a `Session`.

Nothing here waits and nothing queues without bound. A peer that takes no bytes is sent no more
than `PEER_QUEUE_BYTES_MAX` of them: what comes then is dropped and counted, and the protocol asks
for it again. Who connects and does not agree on a hello in time is hung up on.
"""

from __future__ import annotations

import asyncio
import socket
from typing import TYPE_CHECKING, Any, Protocol, cast

from fusee.base.limits import PEER_QUEUE_BYTES_MAX
from fusee.io.host import fork
from fusee.io.net.tls import names_of

if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable

    from fusee.wire.session import ReceivedMessage, Session, SessionEnd

HELLO_S = 2.0
"""How long the other side may take to say who it is."""
SILENT_S = 2
"""A connection on which nothing was acknowledged for so long is dead, whatever its socket says."""


LARGE_READ_BYTES = 32 * 1024
"""From this size on a read is taken for a piece of something large."""


class ConnectionOwner(Protocol):
    """Who is told what becomes of a connection. All of it on the connection's loop."""

    def made(self, connection: PeerConnection) -> None:
        """The socket is connected, and nothing was said."""
        ...

    def agreed(self, connection: PeerConnection) -> None:
        """Both sides know each other."""
        ...

    def visited(self, connection: PeerConnection, transport: asyncio.Transport) -> None:
        """An operator is there, no replica: the socket is the owner's from here on."""
        ...

    def heard(self, connection: PeerConnection, message: ReceivedMessage) -> None:
        """The peer has said something."""
        ...

    def emptied(self, connection: PeerConnection) -> None:
        """The peer takes bytes again, after `is_full`."""
        ...

    def ended(self, connection: PeerConnection) -> None:
        """The connection is gone; `connection.refusal` may say why. Told once."""
        ...

    def failed(self, error: BaseException) -> None:
        """Handling a message has raised: nothing that follows may be trusted."""
        ...


class PeerConnection(asyncio.Protocol):
    """Either side of one connection."""

    session: Session
    """Made when the socket is connected: TLS tells only then who it is."""

    def __init__(
        self,
        owner: ConnectionOwner,
        make_session: Callable[[frozenset[str] | None], Session],
        *,
        hello_s: float = HELLO_S,
    ) -> None:
        self.address = ""
        self.is_full = False
        """Whether bytes that were sent wait here, because the peer takes none."""
        self.gone: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.gives_way = False
        """Whether others are heard between the pieces of something large.

        A loop may read one socket many times in a row, and each time wait for the interpreter.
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
        """Why it was hung up on, by either side: a word for counters, and more of it."""
        ended = self.session.ended
        if ended is not None:
            return str(ended.reason), ended.text
        return ("no hello", f"within {self._hello_s:g} s") if self._is_late else None

    # ------------------------------------------------------------ asyncio

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The socket is connected, and TLS agreed where there is any."""
        # A cast: the transports of uvloop are no subclasses of asyncio's.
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
        self._owner.made(self)

    def data_received(self, data: bytes) -> None:
        """Bytes have come."""
        session = self.session
        was_agreed = session.peer is not None
        messages = session.receive(data)
        try:
            if not was_agreed:
                self._continue_handshake()
            for message in messages:
                self._owner.heard(self, message)
        except BaseException as error:
            # The loop would only log it. The replica that raised must not go on.
            self._owner.failed(error)
            if not isinstance(error, Exception):
                raise
        if session.ended is not None:
            self.close()
        elif self.gives_way and len(data) >= LARGE_READ_BYTES:
            self._read(is_wanted=False)
            asyncio.get_running_loop().call_soon(self._read_on)

    def _continue_handshake(self) -> None:
        """Send the session's answer, and tell the owner once the peer is known."""
        self._send_output()
        if self.session.visitor is not None:
            self._give_away()
        elif self.session.peer is not None:
            self._forget_deadline()
            self._owner.agreed(self)

    def eof_received(self) -> bool | None:
        """The other side says no more: so does this one."""
        self.session.finish()
        return None

    def given_up(self) -> None:
        """Whoever called has stopped waiting: uvloop then closes the socket and tells nobody."""
        if self._transport is not None:
            self.connection_lost(None)

    def pause_writing(self) -> None:
        """The peer takes no bytes."""
        self.is_full = True

    def resume_writing(self) -> None:
        """It does again."""
        self.is_full = False
        self._owner.emptied(self)

    def connection_lost(self, exc: Exception | None) -> None:
        """The socket is closed, in order or not."""
        if self.gone.done():
            return
        self._forget_deadline()
        fork.forget(self._fd)
        self._transport = None
        self.gone.set_result(None)
        self._owner.ended(self)

    # ------------------------------------------------------------ the owner

    def send(self, frame: bytes) -> bool:
        """Send a frame if there is room for it; return whether there was."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return False
        waiting = transport.get_write_buffer_size()
        if waiting and waiting + len(frame) > PEER_QUEUE_BYTES_MAX:
            return False
        transport.write(frame)
        return True

    def write(self, frame: bytes) -> None:
        """Send a frame, for owners that look at `is_full` before."""
        # A loop warns of each write to a socket that it has given up.
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write(frame)

    def read(self, *, is_wanted: bool) -> None:
        """Read on, or leave to the peer what it says. What was read already is still heard."""
        self._is_wanted = is_wanted
        self._read(is_wanted=is_wanted)

    def refuse(self, ended: SessionEnd) -> None:
        """Hang up at once, because of what the peer has said."""
        if self._transport is not None and self.session.ended is None:
            self.session.ended = ended
            self.abort()

    def close(self) -> None:
        """Hang up, after what was said."""
        if self._transport is not None:
            self._transport.close()

    def abort(self) -> None:
        """Hang up at once."""
        if self._transport is not None:
            self._transport.abort()

    def _read_on(self) -> None:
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

    def _give_away(self) -> None:
        transport, self._transport = self._transport, None
        self._forget_deadline()
        self.gone.set_result(None)
        if transport is not None:
            self._owner.visited(self, transport)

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
    """No delay for small messages; a peer whose machine is gone is noticed, also when idle."""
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
    """Return the DNS names in the other's certificate; None where there is no TLS."""
    return None if tls is None else names_of(tls.getpeercert() or {})


def _text_of(address: tuple[Any, ...] | None) -> str:
    return f"{address[0]}:{address[1]}" if address else "nobody"
